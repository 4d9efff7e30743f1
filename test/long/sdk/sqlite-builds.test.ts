// CI runs these tests on two builds of SQLite. In this tier they take every build.
import '../../libraries/sqlite-differential.test.js'
import '../../libraries/sqlite-erasure.test.js'
import '../../libraries/sqlite-requests.test.js'
import '../../libraries/sqlite-shortcuts.test.js'
