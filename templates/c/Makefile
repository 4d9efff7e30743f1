CFLAGS ?= -std=gnu23 -O2 -Wall -Wextra

bin/contract: $(wildcard *.c *.h)
	mkdir -p bin
	$(CC) $(CFLAGS) -o $@ $(wildcard *.c)

.PHONY: test
test:
	sh test.sh
