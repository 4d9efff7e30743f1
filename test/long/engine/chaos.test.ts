// CI plays only the first three faults.
import '../../process/chaos.test.ts'
