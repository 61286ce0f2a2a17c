//! Placeholders such as `{{.Task.Slot}}` in the texts of a service.

/// A placeholder for the service, the task or the node that does not exist.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown placeholder {{{{{0}}}}}: there are .Service.ID, .Service.Name, .Task.ID, .Task.Name, .Task.Slot, .Node.ID and .Node.Hostname"
)]
pub struct UnknownPlaceholder(String);

/// The values for a task's templates.
#[derive(Debug)]
pub struct TemplateValues<'a> {
    /// The ID and the name of the service.
    pub service: (&'a str, &'a str),
    /// The ID and the name of the task.
    pub task: (&'a str, &'a str),
    /// The number of the slot, or the ID of the node for a global service.
    pub slot: &'a str,
    /// The ID and the name of the node.
    pub node: (&'a str, &'a str),
}

impl TemplateValues<'_> {
    fn of(&self, path: &str) -> Option<&str> {
        Some(match path {
            ".Service.ID" => self.service.0,
            ".Service.Name" => self.service.1,
            ".Task.ID" => self.task.0,
            ".Task.Name" => self.task.1,
            ".Task.Slot" => self.slot,
            ".Node.ID" => self.node.0,
            ".Node.Hostname" => self.node.1,
            _ => return None,
        })
    }

    /// Expands the placeholders for service, task and node. Other braces are left for the program.
    pub fn expand(&self, text: &str) -> Result<String, UnknownPlaceholder> {
        let mut result = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("{{") {
            result += before;
            let Some((inside, behind)) = after.split_once("}}") else {
                rest = &rest[before.len()..];
                break;
            };
            let path = inside.trim();
            match self.of(path) {
                Some(value) => result += value,
                None if is_ours(path) => return Err(UnknownPlaceholder(path.to_owned())),
                None => result += &format!("{{{{{inside}}}}}"),
            }
            rest = behind;
        }
        Ok(result + rest)
    }
}

fn is_ours(path: &str) -> bool {
    [".Service.", ".Task.", ".Node."]
        .iter()
        .any(|prefix| path.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::TemplateValues;

    #[test]
    fn placeholders_are_filled_in() {
        let names = TemplateValues {
            service: ("s1", "web"),
            task: ("t1", "web.3.t1"),
            slot: "3",
            node: ("n1", "host"),
        };
        let check = |text: &str, expected: Result<&str, &str>| match (names.expand(text), expected)
        {
            (Ok(found), Ok(expected)) => assert_eq!(found, expected, "{text}"),
            (Err(found), Err(expected)) => {
                assert!(found.to_string().contains(expected), "{found}");
            }
            (found, expected) => panic!("{text}: {found:?}, not {expected:?}"),
        };
        check("", Ok(""));
        check("plain", Ok("plain"));
        check("{{.Service.Name}}-{{.Task.Slot}}", Ok("web-3"));
        check(
            "{{ .Task.ID }} {{.Task.Name}} {{.Service.ID}}",
            Ok("t1 web.3.t1 s1"),
        );
        check("{{.Node.ID}}@{{.Node.Hostname}}!", Ok("n1@host!"));
        check("{{json .}} {{ x", Ok("{{json .}} {{ x"));
        check("a{{", Ok("a{{"));
        check("{{.Task.Slt}}", Err("unknown placeholder {{.Task.Slt}}"));
    }
}
