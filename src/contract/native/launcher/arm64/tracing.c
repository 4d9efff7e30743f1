/* The node asks for no tracing on this architecture. */
#include "launcher/tracing.h"

#include "system/system.h"

void await_tracer(void) {
  end(1);
}

void start_traced(void) {
  end(1);
}
