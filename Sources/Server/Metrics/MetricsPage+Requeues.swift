internal import FlotillaPipeline
internal import FlotillaTelemetry

extension MetricsPage {
    static func text(_ counts: Requeuer.Counts) -> String {
        var page = MetricsText()
        page.counter("flotilla_redis_requeues_total", "Writes that put undelivered elements back.", counts.requeued)
        page.counter(
            "flotilla_redis_requeue_failures_total", "Requeues that failed, so elements may be lost.", counts.failed)
        return page.text
    }
}
