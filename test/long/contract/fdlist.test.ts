// CI leaves out the 1,000 users of a bash script.
import '../../integration/contract/fdlist.test.ts'
