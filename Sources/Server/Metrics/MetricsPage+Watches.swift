internal import FlotillaPipeline
internal import FlotillaTelemetry

extension MetricsPage {
    static func text(_ hub: WatchHub) -> String {
        let (watchers, sentEvents) = hub.statistics
        var page = MetricsText()
        page.gauge("flotilla_watchers", "Open watches.", UInt64(watchers))
        page.counter("flotilla_watch_events_total", "Events sent to watchers.", sentEvents)
        return page.text
    }
}
