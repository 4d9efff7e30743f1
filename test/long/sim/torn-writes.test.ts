// CI leaves out the longest course and most seeds.
import '../../sim/scenes/torn-writes.test.ts'
