//! Texts about the managers of a cluster. Pure.

use model::Availability;

use crate::failure::Failure;

/// The command for joining. The token is not an argument, because other users can see arguments.
pub(crate) fn join_command(token: &str, address: &str) -> String {
    format!("    echo {token} | minictl cluster join --token-file - {address}\n")
}

/// The warning for an even number of managers; `None` for an odd one.
pub(crate) fn even_managers_warning(managers: usize) -> Option<String> {
    if managers == 0 || managers % 2 == 1 {
        return None;
    }
    let quorum = managers / 2 + 1;
    let tolerated = managers - managers / 2 - 1;
    let now = match tolerated {
        0 => "the cluster stops working when one of them fails".to_owned(),
        lost => format!(
            "they tolerate the loss of {lost}, as {} would",
            managers - 1
        ),
    };
    Some(format!(
        "{managers} managers need {quorum} to agree: {now}; {} would tolerate the loss of {}",
        managers + 1,
        managers.div_ceil(2)
    ))
}

/// `active`, `pause` or `drain`, for clap.
pub(crate) fn availability(word: &str) -> Result<Availability, Failure> {
    word.parse()
        .map_err(|error: model::node::UnknownName| Failure::of(&error))
}

#[cfg(test)]
mod tests {
    use super::{even_managers_warning, join_command};

    #[test]
    fn a_host_joins_without_a_token_among_the_arguments() {
        let line = join_command("MINITKN-1-x", "192.0.2.1:2377");
        let (init_message, typed) = line.split_once('|').expect("the token comes by a pipe");
        assert!(init_message.contains("MINITKN-1-x") && !typed.contains("MINITKN-1-x"));
        assert!(typed.trim_end().ends_with(" 192.0.2.1:2377"), "{typed}");
    }

    #[test]
    fn an_even_number_of_managers_says_what_it_costs() {
        let table = [
            (1, None),
            (
                2,
                Some(
                    "2 managers need 2 to agree: the cluster stops working when one of them fails; 3 would tolerate the loss of 1",
                ),
            ),
            (3, None),
            (
                4,
                Some(
                    "4 managers need 3 to agree: they tolerate the loss of 1, as 3 would; 5 would tolerate the loss of 2",
                ),
            ),
        ];
        for (managers, expected) in table {
            assert_eq!(even_managers_warning(managers).as_deref(), expected);
        }
    }
}
