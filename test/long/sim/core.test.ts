// CI runs a third of these seeds.
import '../../sim/sim.test.ts'
