/*
 * Random bytes, from ChaCha20 (RFC 8439). No stream may depend on how threads interleave. On a simulated machine, each thread
 * has its own. In the agreed world, a pool gives a request to any of its threads, so a stream belongs to a process and to the
 * kind and size of a draw. A runtime's helper thread that seeds itself then takes nothing from the handler's stream.
 */
#include <errno.h>
#include <sys/uio.h>

#include "system/system.h"
#include "tracer/world.h"

#define BLOCK_WORDS 16
/* Linux, too, may give fewer bytes than a large draw asks for. */
#define DRAW_BYTES_MAX ((1 << 25) - 1)
#define STREAMS 4096
#define STREAM_PROBES 64
#define VECTORS_MAX 1024

struct stream {
  long moment;
  unsigned long name;
  unsigned draws;
};

static struct stream streams[STREAMS];
static long moments;
/* Streams that find no room share this counter. */
static unsigned other_draws;

void begin_random(void) {
  moments++;
  other_draws = 0;
}

static unsigned count_draw(unsigned long name) {
  for (unsigned long probe = 0, hash = name * 0x9e3779b97f4a7c15 >> 40; probe < STREAM_PROBES; probe++) {
    struct stream *stream = &streams[(hash + probe) % STREAMS];
    if (stream->moment != moments) *stream = (struct stream){moments, name, 0};
    if (stream->name == name) return stream->draws++;
  }
  return other_draws++;
}

static void mix(unsigned *sum, unsigned added, unsigned *turned, int bits) {
  *turned = __builtin_rotateleft32(*turned ^ (*sum += added), bits);
}

static void make_block(const unsigned *input, unsigned *x) {
  for (int word = 0; word < BLOCK_WORDS; word++) x[word] = input[word];
  for (int round = 0; round < 20; round++) {
    /* Even rounds mix the columns, and odd rounds the diagonals. */
    for (int a = 0, slant = round & 1; a < 4; a++) {
      int b = 4 + (a + slant) % 4, c = 8 + (a + 2 * slant) % 4, d = 12 + (a + 3 * slant) % 4;
      mix(&x[a], x[b], &x[d], 16);
      mix(&x[c], x[d], &x[b], 12);
      mix(&x[a], x[b], &x[d], 8);
      mix(&x[c], x[d], &x[b], 7);
    }
  }
  for (int word = 0; word < BLOCK_WORDS; word++) x[word] += input[word];
}

/* Sets the cipher's input for the first block of a new draw. */
static void begin_draw(struct task *task, long size, int kind, unsigned *input) {
  static const unsigned CONSTANTS[BLOCK_WORDS] = {0x61707865, 0x3320646e, 0x79622d32, 0x6b206574};
  __builtin_memcpy(input, CONSTANTS, sizeof CONSTANTS);
  if (task->number) {
    for (int word = 0; word < 8; word++) input[4 + word] = moment.seed[word];
    input[14] = kind << 25 | size;
    input[15] = task->number;
    input[13] = count_draw((unsigned long)input[15] << 32 | input[14]);
  } else {
    input[4] = settings.seed;
    input[13] = task->draws++;
    input[15] = task->id - first_id;
  }
}

const unsigned char *draw_random(struct task *task, long size, int kind) {
  static unsigned block[BLOCK_WORDS];
  unsigned input[BLOCK_WORDS];
  begin_draw(task, size, kind, input);
  make_block(input, block);
  return (unsigned char *)block;
}

long write_random(struct task *task, long address, long size, int kind) {
  static unsigned buffer[1 << 14];
  unsigned input[BLOCK_WORDS];
  if ((unsigned long)size > DRAW_BYTES_MAX) size = DRAW_BYTES_MAX;
  begin_draw(task, size, kind, input);
  for (long done = 0, count; done < size; done += count) {
    count = size - done < (long)sizeof buffer ? size - done : (long)sizeof buffer;
    for (long word = 0; 4 * word < count; word += BLOCK_WORDS, input[12]++) make_block(input, buffer + word);
    if (!poke(task, address + done, buffer, count)) return done > 0 ? done : -1;
  }
  return size;
}

static int is_random_device(struct task *task, int fd) {
  const char *path = path_of(task, fd);
  return is_equal(path, "/dev/urandom", sizeof "/dev/urandom") || is_equal(path, "/dev/random", sizeof "/dev/random");
}

/* The tracer cannot write to the program's descriptors. So the call becomes a write(2) of a few bytes: a short transfer. */
enum verdict send_random(struct task *task) {
  static const char ROOM[REPLACED_BYTES_MAX];
  long *args = task->args;
  int is_splice = task->call == SYS_splice;
  if (!is_random_device(task, args[is_splice ? 0 : 1])) return PASS;
  unsigned long size = args[is_splice ? 4 : 3];
  if (size == 0) return PASS;
  if (size > sizeof ROOM) size = sizeof ROOM;
  /* Some kernels refuse these calls for the devices too, so programs fall back on read(2). */
  if ((is_splice && args[3]) || !lend(task, 1, ROOM, size)) return skip_call(task, -EINVAL), PASS;
  write_random(task, task->replaced_at, size, FROM_DEVICE);
  if (is_splice) change_argument(task, 0, args[2]);
  change_argument(task, 2, size);
  change_call(task, SYS_write);
  return FOLLOW;
}

void read_random(struct task *task, int is_vector) {
  if (!is_random_device(task, task->args[0])) return;
  long count = is_vector ? task->args[2] : 1, total = 0;
  for (long index = 0; index < count && index < VECTORS_MAX && total < DRAW_BYTES_MAX; index++) {
    struct iovec part = {(void *)task->args[1], task->args[2]};
    if (is_vector && !peek(task, task->args[1] + index * sizeof part, &part, sizeof part)) return;
    long size = write_random(task, (long)part.iov_base, part.iov_len, FROM_DEVICE);
    if (size < 0) return;
    total += size;
    if ((unsigned long)size < part.iov_len) break;
  }
  skip_call(task, total);
}
