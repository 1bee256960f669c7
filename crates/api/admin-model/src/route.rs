//! The items that declare a route. The admin API shares them with the jobs API.

pub use rest_model::route::{Method, Nothing, Route};

/// Returns whether a field has its default value and can be omitted from a request.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
