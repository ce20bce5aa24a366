internal import FlotillaTLS
internal import FlotillaTelemetry

extension MetricsPage {
    static func text(_ status: CertificateStore.Status) -> String {
        var page: MetricsText = MetricsText()
        page.gauge(
            "flotilla_tls_certificate_expiry_timestamp_seconds", "Earliest expiry in the node's certificate chain.",
            UInt64(clamping: status.certificateExpiry))
        page.gauge(
            "flotilla_tls_ca_expiry_timestamp_seconds", "Earliest expiry among the trusted CAs.",
            UInt64(clamping: status.caExpiry))
        page.gauge(
            "flotilla_tls_reload_failing", "Whether the certificate files on disk were rejected.",
            status.isReloadFailing ? 1 : UInt64(0))
        return page.text
    }
}
