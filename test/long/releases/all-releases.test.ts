// CI runs these tests for the previous release. This tier takes the stored data of every release, and more load.
import '../../process/releases.test.ts'
import '../../process/rolling-update.test.ts'
