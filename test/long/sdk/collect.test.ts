// CI runs only a few seeds.
import '../../integration/sdk/collect.test.ts'
