// CI runs most of these tests only for the previous release.
import '../../process/releases.test.ts'
