/* What the second revision tells of the machine. */
#pragma once

#include "tracer/world.h"

#define STAND_IN_PREFIX "/tmp/.hp-stand-in-"

/* Handles an open(2) for reading. `index` is the argument with the path. */
enum verdict open_stand_in(struct task *task, int index);

enum verdict before_machine_call(struct task *task);

void after_machine_call(struct task *task, long result);
