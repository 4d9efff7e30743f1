// CI leaves out the target `backup`.
import '../../fuzz/fuzz.test.ts'
