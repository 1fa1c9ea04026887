//! Enums whose variants each have a text of their own.

/// Defines an enum from rows `Variant = "text",` with `as_str` and `Display`.
macro_rules! texts {
    ($(#[$about:meta])* pub enum $name:ident { $($(#[$doc:meta])* $variant:ident = $text:literal,)+ }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $($(#[$doc])* $variant,)+
        }

        impl $name {
            /// Its text.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }
        }

        impl core::fmt::Display for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}
pub(crate) use texts;

/// As [`texts`], for words that are also read: with `ALL` and `from_word`.
macro_rules! words {
    ($(#[$about:meta])* pub enum $name:ident { $($(#[$doc:meta])* $variant:ident = $word:literal,)+ }) => {
        $crate::words::texts! {
            $(#[$about])*
            pub enum $name { $($(#[$doc])* $variant = $word,)+ }
        }

        impl $name {
            /// All of them, in the order in which they are listed here.
            pub const ALL: [Self; [$($word),+].len()] = [$(Self::$variant),+];

            /// The one that `word` names.
            #[must_use]
            pub fn from_word(word: &str) -> Option<Self> {
                Self::ALL.into_iter().find(|one| one.as_str() == word)
            }
        }
    };
}
pub(crate) use words;

/// As [`words`], for a public enum that gains variants. Its list is the slice `VARIANTS`, because an array's length is part of its type.
macro_rules! open_words {
    ($(#[$about:meta])* pub enum $name:ident { $($(#[$doc:meta])* $variant:ident = $word:literal,)+ }) => {
        $crate::words::texts! {
            $(#[$about])*
            pub enum $name { $($(#[$doc])* $variant = $word,)+ }
        }

        impl $name {
            /// All variants, in the order in which they are listed here.
            pub const VARIANTS: &'static [Self] = &[$(Self::$variant),+];

            /// The one that `word` names.
            #[must_use]
            pub fn from_word(word: &str) -> Option<Self> {
                Self::VARIANTS.iter().copied().find(|one| one.as_str() == word)
            }
        }
    };
}
pub(crate) use open_words;
