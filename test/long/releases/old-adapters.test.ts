// CI runs this test for the previous release. This tier takes the others.
import '../../process/old-adapters.test.js'
