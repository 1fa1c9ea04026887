//! The derive macro for `awa::JobArgs`. Use it through the `awa` crate.

use proc_macro2::{TokenStream, TokenTree};
use quote::{format_ident, quote, quote_spanned};
use syn::parse::ParseStream;
use syn::{Data, DeriveInput, Error, Ident, Index, LitStr, Result, Token, Type, parse_macro_input};

/// Derives `JobArgs`: `#[derive(awa::JobArgs)] #[job(kind = "..", ..)]`. The `JobArgs` trait
/// documents the attributes.
#[proc_macro_derive(JobArgs, attributes(job))]
pub fn job_args(input: proc_macro::TokenStream) -> proc_macro::TokenStream {
    let input = parse_macro_input!(input as DeriveInput);
    expand(&input).unwrap_or_else(|error| error.to_compile_error()).into()
}

/// Expands to `impl BOUNDS` under the rules of Rust 2021, so that a returned future borrows only what its bounds name. Rust 2024
/// needs `use<..>` for that, which a function with an `impl Trait` argument cannot have.
#[doc(hidden)]
#[proc_macro]
pub fn opaque(bounds: proc_macro::TokenStream) -> proc_macro::TokenStream {
    let bounds = TokenStream::from(bounds);
    quote!(impl #bounds).into()
}

/// The settings of a type's `job` attributes.
#[derive(Default)]
struct Settings {
    kind: Option<LitStr>,
    aliases: Vec<LitStr>,
    key: Option<LitStr>,
    deadline: Option<TokenStream>,
    backoff: Option<TokenStream>,
    output: Option<Type>,
    /// Settings that are passed to the method of `Job` with their name.
    others: Vec<(Ident, TokenStream)>,
}

fn expand(input: &DeriveInput) -> Result<TokenStream> {
    let Settings { kind, aliases, key, deadline, backoff, output, others } = Settings::read(input)?;
    let name = &input.ident;
    let Some(kind) = kind else {
        let example = format!("give the jobs a kind: #[job(kind = \"{}\")]", snake_case(name));
        return Err(Error::new(name.span(), example));
    };
    let key = key.map(|key| key_of(input, &key)).transpose()?;
    let hint = others.iter().any(|(name, _)| name == "timeout").then(timeout_hint);
    let others = others.iter().map(|(name, value)| quote_spanned!(name.span()=> .#name(#value)));
    let deadline = deadline.map(|deadline| {
        quote! {
            fn deadline() -> ::core::option::Option<::core::time::Duration> {
                ::core::option::Option::Some(#deadline)
            }
        }
    });
    let backoff = backoff.map(|backoff| {
        quote! {
            fn backoff(failed: u32) -> ::core::option::Option<::core::time::Duration> {
                let backoff: fn(u32) -> ::core::time::Duration = #backoff;
                ::core::option::Option::Some(backoff(failed))
            }
        }
    });
    let output = output.map_or_else(|| quote!(()), |output| quote!(#output));
    let (generics, of_type, bounds) = input.generics.split_for_impl();
    Ok(quote! {
        #[automatically_derived]
        impl #generics ::awa::JobArgs for #name #of_type #bounds {
            const KIND: &'static str = #kind;
            const ALIASES: &'static [&'static str] = &[#(#aliases),*];

            fn job(&self) -> ::awa::Job {
                #hint
                ::awa::Job::new(Self::KIND, self)#(#others)*#key
            }

            #deadline
            #backoff
        }

        #[automatically_derived]
        impl #generics ::awa::workflow::JobOutput for #name #of_type #bounds {
            type Output = #output;
        }
    })
}

/// A `timeout` method whose every call is an error that names `deadline`. It takes `&mut self`, so
/// that a builder method of the program's own extension trait takes precedence.
fn timeout_hint() -> TokenStream {
    quote! {
        #[diagnostic::on_unimplemented(
            message = "a job has no `timeout`: use `deadline`",
            label = "write `deadline = Duration::from_secs(..)`"
        )]
        trait _UseDeadline {}
        trait _Timeout {
            fn timeout(&mut self, _: impl _UseDeadline) -> ::awa::Job {
                ::core::unreachable!()
            }
        }
        impl _Timeout for ::awa::Job {}
    }
}

impl Settings {
    fn read(input: &DeriveInput) -> Result<Self> {
        let mut settings = Self::default();
        for attribute in input.attrs.iter().filter(|a| a.path().is_ident("job")) {
            attribute.parse_nested_meta(|meta| {
                let name = meta.path.require_ident()?.clone();
                let value = meta.value()?;
                match name.to_string().as_str() {
                    "kind" => once(&mut settings.kind, &name, value.parse()?),
                    "alias" => {
                        settings.aliases.push(value.parse()?);
                        Ok(())
                    }
                    "key" => once(&mut settings.key, &name, value.parse()?),
                    "deadline" => once(&mut settings.deadline, &name, expression(value)?),
                    "backoff" => once(&mut settings.backoff, &name, expression(value)?),
                    "output" => once(&mut settings.output, &name, value.parse()?),
                    _ => {
                        settings.others.push((name, expression(value)?));
                        Ok(())
                    }
                }
            })?;
        }
        Ok(settings)
    }
}

/// Reads an expression up to the next comma. The compiler checks it where it is used, so that the derive needs no parser for all of Rust.
fn expression(value: ParseStream<'_>) -> Result<TokenStream> {
    let mut expression = TokenStream::new();
    while !value.is_empty() && !value.peek(Token![,]) {
        expression.extend([value.parse::<TokenTree>()?]);
    }
    if expression.is_empty() { Err(value.error("expected an expression")) } else { Ok(expression) }
}

fn once<T>(setting: &mut Option<T>, name: &Ident, value: T) -> Result<()> {
    match setting.replace(value) {
        None => Ok(()),
        Some(_) => Err(Error::new(name.span(), format!("`{name}` is given twice"))),
    }
}

/// The call that sets the unique key. Fields that the text names are in scope for `format!`, and those of a tuple are its
/// arguments, by number.
fn key_of(input: &DeriveInput, key: &LitStr) -> Result<TokenStream> {
    let Data::Struct(data) = &input.data else {
        return Err(Error::new(
            key.span(),
            "only a struct has fields for a key: set it by Job::key",
        ));
    };
    let text = key.value();
    let is_named = |field: &str| {
        let place = format!("{{{field}");
        let mut ends = text.match_indices(&place).map(|(at, _)| at + place.len());
        ends.any(|end| text[end..].starts_with(['}', ':']))
    };
    let fields = data.fields.iter().filter_map(|field| field.ident.as_ref());
    let named: Vec<_> = fields.filter(|field| is_named(&field.to_string())).collect();
    // As if they were written where the text is, which is where `format!` looks for them.
    let local = named.iter().map(|field| format_ident!("{}", field, span = key.span()));
    let numbers = (0..data.fields.len()).filter(|number| is_named(&number.to_string()));
    let numbered = (0..numbers.max().map_or(0, |last| last + 1)).map(Index::from);
    Ok(quote! {
        .key(&{
            #(let #local = &self.#named;)*
            ::std::format!(#key #(, self.#numbered)*)
        })
    })
}

fn snake_case(name: &Ident) -> String {
    let mut text = String::new();
    for letter in name.to_string().chars() {
        if letter.is_uppercase() && !text.is_empty() {
            text.push('_');
        }
        text.extend(letter.to_lowercase());
    }
    text
}
