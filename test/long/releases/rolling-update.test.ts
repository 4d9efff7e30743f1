// CI updates fewer nodes, under less load.
import '../../process/rolling-update.test.ts'
