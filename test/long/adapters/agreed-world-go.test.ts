// CI leaves out the static Go server, for which Go compiles much of its standard library.
import '../../integration/adapters/world.test.ts'
