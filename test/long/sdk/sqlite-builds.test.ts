// CI runs these tests on two builds of SQLite. In this tier they take every build.
import '../../libraries/sqlite-differential.test.ts'
import '../../libraries/sqlite-erasure.test.ts'
import '../../libraries/sqlite-requests.test.ts'
import '../../libraries/sqlite-shortcuts.test.ts'
