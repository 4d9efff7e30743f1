#include <err.h>
#include <stdio.h>
#include <string.h>

#include "hp.h"

#define TOTAL "state/total"

static long long load_total() {
  long long total = 0;
  FILE *file = hp_fopen(TOTAL, "r");
  if (file && (fscanf(file, "%lld", &total) != 1 || fclose(file))) errx(1, TOTAL " is damaged");
  return total;
}

/* Unlike fopen, hp_fopen undoes the write if the request is refused later. */
static void save_total(long long total) {
  FILE *file = hp_fopen(TOTAL, "w");
  if (!file || fprintf(file, "%lld", total) < 0 || fclose(file)) err(1, TOTAL);
}

/* Every node calls this for each message. A crash fails the whole ledger, so bad input gets a refusal. */
static void handle(const struct hp_request *request) {
  long long total = load_total();
  int amount;
  char rest;
  if (strcmp(request->text, "get") == 0) {
    hp_answer("%lld", total);
  } else if (sscanf(request->text, "add %4d%c", &amount, &rest) != 1 || amount < 1 || amount > 1000) {
    hp_refuse("send \"add <1 to 1000>\" or \"get\"");
  } else if (request->read_only) {
    hp_refuse("a read cannot change the state");
  } else {
    save_total(total + amount);
    printf("%.8s adds %d\n", request->user, amount);
    hp_answer("%lld", total + amount);
  }
}

int main() { hp_serve(handle); }
