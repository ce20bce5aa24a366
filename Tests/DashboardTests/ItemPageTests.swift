import FlotillaDashboard
import Foundation
import Testing

@Suite struct ItemPageTests {
    @Test(arguments: [(1, 3_000, 998), (100_000, 20, 12)])
    func largeStreamEntriesAreBounded(bytes: Int, cells: Int, omitted: Int) throws {
        let item = Array(repeating: [UInt8](repeating: 0x61, count: bytes), count: cells)
        let page = Answer.ItemPage(type: "stream", elements: 1, version: 1, items: [item], next: nil)
        let items = try #require(try object(page)["items"] as? [[String: Any]])
        #expect(items[0]["omittedCells"] as? Int == omitted)
        #expect(try encoded(page).count < 600_000)
    }
}
