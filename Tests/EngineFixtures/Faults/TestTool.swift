package import EngineConformance

extension ChildProgram {
    package static let testTool: ChildProgram = ChildProgram("test-tool")
}
