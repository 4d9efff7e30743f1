// CI draws only one sequence for each kind of place.
import '../../integration/operator/backup/retention.test.ts'
