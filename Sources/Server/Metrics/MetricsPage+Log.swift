internal import FlotillaTelemetry

extension MetricsPage {
    static func text(_ log: LogQueue) -> String {
        var page = MetricsText()
        page.counter(
            "flotilla_log_lines_dropped_total", "Log lines that standard error did not accept.", log.droppedLines)
        return page.text
    }
}
