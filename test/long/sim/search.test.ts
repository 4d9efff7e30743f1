// CI leaves out the longest search and the largest standoff.
import '../../sim/search/search.test.ts'
