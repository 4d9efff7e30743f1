// CI runs these tests with a few kills, files and cuts. In this tier they get several times as many.
import '../../integration/storage/state/crash/kill.test.ts'
import '../../integration/storage/state/cut-sync.property.test.ts'
import '../../integration/storage/state/sizes.test.ts'
