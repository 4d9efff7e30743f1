// CI runs these tests with a few kills and files. In this tier they get several times as many.
import '../../integration/storage/state/crash/kill.test.ts'
import '../../integration/storage/state/sizes.test.ts'
