#include "protocol.h"

#include "system/system.h"

void report(long reports, enum report kind, int value) {
  int words[] = {kind, value};
  if (SYS(write, reports, words, sizeof words) < 0) end(1);
}

long check_to(long reports, long result) {
  if (result >= 0) return result;
  report(reports, FAILED, -result);
  end(1);
}

long check(long result) {
  return check_to(REPORTS, result);
}
