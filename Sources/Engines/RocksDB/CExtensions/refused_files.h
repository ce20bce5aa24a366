#pragma once

namespace flotilla {

// Makes the file system refuse the next file that this thread creates. A compaction fails cleanly at that point, whereas a failed
// write can trip RocksDB's assertions.
inline thread_local bool refusesNextTable = false;

inline constexpr char tableRefusal[] = "the remaining space is reserved";

// Makes the file system refuse the OPTIONS files that this thread creates.
inline thread_local bool refusesOptions = false;

inline constexpr char optionsRefusal[] = "Flotilla writes its own OPTIONS file";

}  // namespace flotilla
