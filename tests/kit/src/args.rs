//! Command lines as text: `host.minictl("run --rm {image} sh -c 'exit 3'")`.

/// Anything that can be converted to a list of arguments.
pub trait Args {
    /// The arguments.
    fn args(self) -> Vec<String>;
}

impl<A: AsRef<str>, const N: usize> Args for [A; N] {
    fn args(self) -> Vec<String> {
        self.iter().map(|word| word.as_ref().to_owned()).collect()
    }
}

impl<A: AsRef<str>> Args for &[A] {
    fn args(self) -> Vec<String> {
        self.iter().map(|word| word.as_ref().to_owned()).collect()
    }
}

impl<A: AsRef<str>> Args for Vec<A> {
    fn args(self) -> Vec<String> {
        self.as_slice().args()
    }
}

impl Args for String {
    fn args(self) -> Vec<String> {
        self.as_str().args()
    }
}

/// Splits at white space. Text in single quotes is one argument.
impl Args for &str {
    #[track_caller]
    fn args(self) -> Vec<String> {
        let mut words = Vec::new();
        let mut word = None::<String>;
        for (index, part) in self.split('\'').enumerate() {
            if index % 2 == 1 {
                word.get_or_insert_default().push_str(part);
                continue;
            }
            for letter in part.chars() {
                if letter.is_whitespace() {
                    words.extend(word.take())
                } else {
                    word.get_or_insert_default().push(letter)
                }
            }
        }
        assert!(
            self.matches('\'').count().is_multiple_of(2),
            "a quote is open: {self}"
        );
        words.extend(word);
        words
    }
}
