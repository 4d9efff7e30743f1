// CI freezes no validators here, and kills all of them only once.
import '../../process/crashes.test.ts'
