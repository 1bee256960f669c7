//! The DNS domains of AWS endpoints.

/// The domains below which a region has its endpoints.
pub(crate) struct AwsDomain {
    pub(crate) standard: &'static str,
    /// The domain of endpoints with both IPv4 and IPv6. S3 has those below the standard domain instead.
    pub(crate) dual_stack: &'static str,
}

impl AwsDomain {
    pub(crate) fn of(region: &str) -> Self {
        let (standard, dual_stack) = if region.starts_with("cn-") {
            ("amazonaws.com.cn", "api.amazonwebservices.com.cn")
        } else if region.starts_with("eusc-") {
            ("amazonaws.eu", "api.amazonwebservices.eu")
        } else {
            ("amazonaws.com", "api.aws")
        };
        Self { standard, dual_stack }
    }
}
