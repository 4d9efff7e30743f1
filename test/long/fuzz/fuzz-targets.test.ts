// CI gives each target a few hundred inputs. In this tier they get ten times as many.
import '../../fuzz/fuzz.test.ts'
