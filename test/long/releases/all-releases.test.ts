// CI runs these tests in depth for the previous release. This tier takes the others, and updates each under load.
import '../../process/releases.test.js'
import '../../process/rolling-update.test.js'
