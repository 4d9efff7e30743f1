// CI starts resident programs in two ways. In this tier they start in every way.
import '../../integration/contract/resident.test.ts'
