// CI damages only a pruned store, and kills fewer writers.
import '../../integration/storage/ledger/crash.test.ts'
