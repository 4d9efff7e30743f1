// CI runs these tests with a few kills, files and cuts. In this tier they get several times as many.
import '../../integration/storage/state/crash/kill.test.js'
import '../../integration/storage/state/cut-sync.property.test.js'
import '../../integration/storage/state/sizes.test.js'
