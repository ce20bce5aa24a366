internal import FlotillaInspect
internal import FlotillaSystem

extension PrefixUsage {
    static let remainderLabel: String = "(other keys)"

    /// A row for each prefix, indented by level, and the total.
    func table(by order: Order, _ hex: HexOption) -> TableText {
        var table = TableText(
            header: ["PREFIX", "KEYS", "SIZE", "SHARE"] + (growth == nil ? [] : ["KEY GROWTH", "SIZE GROWTH"]),
            right: [1, 2, 3, 4, 5])
        func sign(_ number: Int) -> String { number > 0 ? "+" : number < 0 ? "-" : "" }
        func addRow(_ label: String, _ node: PrefixUsage) {
            let share = percent(order.weight(of: node.usage), of: order.weight(of: usage))
            let change = node.growth.map { [sign($0.keys) + "\(abs($0.keys))", sign($0.bytes) + size(abs($0.bytes))] }
            table.rows.append([label, "\(node.usage.keys)", size(node.usage.bytes), share] + (change ?? []))
        }
        func addChildren(of node: PrefixUsage, indent: String) {
            guard !node.children.isEmpty else { return }
            for child in node.children {
                addRow(indent + hex.label(child.prefix), child)
                addChildren(of: child, indent: indent + "  ")
            }
            let rest = node.remainder
            if rest.usage != .zero || rest.growth ?? .zero != .zero { addRow(indent + Self.remainderLabel, rest) }
        }
        addChildren(of: self, indent: "")
        addRow("(total)", self)
        return table
    }
}

func size(_ bytes: Int) -> String { humanBytes(UInt64(clamping: bytes)) }

func percent(_ part: Int, of whole: Int) -> String { decimal(100 * Double(part) / Double(max(1, whole)), 1) + "%" }
