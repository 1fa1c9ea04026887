//! The macro that turns the table of steps into types.

/// Defines steps: `Name { fields } -> Answer [properties]: "text", arguments of the text;`, where the answer is one of
/// [`crate::reply::answers`].
macro_rules! steps {
    ($(
        $(#[$doc:meta])*
        $name:ident $({ $($field:ident: $type:ty),+ })? -> $answer:ident $([$($property:ident),+])?:
            $text:literal $(, $argument:expr)*;
    )+) => {
        /// One set operation on the storage. Arguments are ids, instants and small closed rules.
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        pub enum Step {
            $(
                $(#[$doc])*
                #[doc = concat!("\n\nAnswered by [`", stringify!($answer), "`](crate::reply::answers::", stringify!($answer), ").")]
                $name $({ $($field: $type),+ })?,
            )+
        }

        impl Step {
            /// The names of all steps but [`Step::Probe`], which has one for each [`Gate`].
            pub const NAMES: &[&str] = &[$(stringify!($name)),+];

            /// The step's name, as its `.sql` file and the model call it.
            #[must_use]
            pub const fn name(&self) -> &'static str {
                if let Self::Probe { gate } = self {
                    return gate.step_name();
                }
                match self { $(Self::$name { .. } => stringify!($name),)+ }
            }

            /// The kind of the step's answer.
            #[must_use]
            pub const fn answer(&self) -> Kind {
                match self { $(Self::$name { .. } => Kind::$answer,)+ }
            }

            const fn properties(&self) -> Properties {
                match self {
                    $(Self::$name { .. } => Properties { $($($property: true,)+)? ..PLAIN },)+
                }
            }
        }

        impl fmt::Display for Step {
            #[allow(unused_variables, reason = "a text may leave a field out")]
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$name $({ $($field),+ })? => write!(f, $text $(, $argument)*),)+
                }
            }
        }

        /// Each step as a question, which knows the type of its answer.
        pub mod ask {
            #[allow(clippy::wildcard_imports, reason = "the types of all fields")]
            use super::*;
            use crate::operation::question;

            $(question! {
                #[doc = concat!("Asks for [`Step::", stringify!($name), "`].")]
                $name $({ $($field: $type),+ })? -> $answer
            })+
        }
    };
}
pub(super) use steps;
