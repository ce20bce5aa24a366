extension Sequence where Element: Sendable {
    /// Transforms all elements concurrently. The results are in order of completion.
    package func concurrentMap<Result: Sendable>(_ transform: @escaping @Sendable (Element) async -> Result) async
        -> [Result]
    {
        await withTaskGroup(of: Result.self) { tasks in
            for element in self { tasks.addTask { await transform(element) } }
            return await tasks.reduce(into: []) { $0.append($1) }
        }
    }
}
