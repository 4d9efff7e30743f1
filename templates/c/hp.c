#define _GNU_SOURCE
#include "hp.h"

#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define START '\036'
#define ID_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-"

/* Further messages of a user in one ledger are dropped, so that nobody can exhaust its time or output. */
enum { MAX_USER_MESSAGES = 4096, MAX_USER_OUTPUT = 8 << 20, MAX_OUTPUT = 32 << 20 };

/* The current user's output, and the current request's id. A plain line has an empty id. */
static FILE *output;
static char id[65];
static bool is_read, is_refused;

/* How to undo one change of the current request. The newest comes first. */
static struct undo {
  struct undo *older;
  char *path;
  mode_t mode; /* 0 if nothing was there. */
  char *content; /* NULL if the request only appends. */
  size_t length;
} *undos;

/* Every input is a regular file or /dev/null, so its size is known. */
static char *read_all(int fd, size_t *length) {
  struct stat info;
  char *data = fstat(fd, &info) == 0 ? calloc(info.st_size + 1, 1) : NULL;
  if (!data || read(fd, data, info.st_size) != info.st_size) err(1, "input");
  *length = info.st_size;
  return data;
}

/* Notes what is at the path before a change. Returns false, with errno set, if the change could not be undone. */
static bool remember(const char *path, bool only_appends) {
  struct stat info;
  if (is_read) return errno = EROFS, false;
  if (lstat(path, &info) != 0) {
    if (errno != ENOENT) return false;
    info = (struct stat){0};
  } else if (!S_ISREG(info.st_mode) && !S_ISDIR(info.st_mode)) {
    return errno = EINVAL, false;
  }
  struct undo *undo = malloc(sizeof *undo);
  if (!undo) err(1, "%s", path);
  *undo = (struct undo){.older = undos, .path = strdup(path), .mode = info.st_mode, .length = info.st_size};
  if (!undo->path) err(1, "%s", path);
  if (S_ISREG(info.st_mode) && !only_appends) {
    int fd = open(path, O_RDONLY);
    if (fd < 0) err(1, "%s", path);
    undo->content = read_all(fd, &undo->length);
    close(fd);
  }
  undos = undo;
  return true;
}

static bool put_back(const struct undo *undo) {
  if (undo->mode == 0) return remove(undo->path) == 0 || errno == ENOENT;
  if (S_ISDIR(undo->mode)) return mkdir(undo->path, undo->mode & 0777) == 0 || errno == EEXIST;
  if (!undo->content) return truncate(undo->path, undo->length) == 0;
  int fd = open(undo->path, O_WRONLY | O_CREAT | O_TRUNC, undo->mode & 0777);
  return fd >= 0 && write(fd, undo->content, undo->length) == (ssize_t)undo->length && close(fd) == 0;
}

static void forget_newest(void) {
  struct undo *undo = undos;
  undos = undo->older;
  free(undo->path);
  free(undo->content);
  free(undo);
}

/* A change that cannot be undone fails the whole ledger, which the node then undoes. */
static void end_request(bool has_succeeded) {
  /* A file that is still open must not be written after it is put back. */
  if (undos && fflush(NULL)) err(1, "a file of the state");
  for (; undos; forget_newest()) {
    if (!has_succeeded && !put_back(undos)) err(1, "undoing a change of %s", undos->path);
  }
  is_refused = false;
}

/* A call that has failed has changed nothing. */
static int settle(int result) {
  int error = errno;
  if (result != 0) forget_newest();
  errno = error;
  return result;
}

FILE *hp_fopen(const char *path, const char *mode) {
  if (*mode == 'r' && !strchr(mode, '+')) return fopen(path, mode);
  if (!remember(path, *mode == 'a')) return NULL;
  FILE *file = fopen(path, mode);
  settle(file ? 0 : -1);
  return file;
}

int hp_remove(const char *path) { return remember(path, false) ? settle(remove(path)) : -1; }

int hp_mkdir(const char *path) { return remember(path, true) ? settle(mkdir(path, 0777)) : -1; }

static void write_answer(const char *kind, const char *prefix, const char *text) {
  /* A plain answer must not pass for several messages, a frame or a node's notice. */
  if (!*id && !strpbrk(text, "\n\036") && strstr(text, "{\"hotpocket\":") != text) {
    fprintf(output, "%s%s\n", prefix, text);
    return;
  }
  fprintf(output, "%c%s %s ", START, *id ? id : "-", kind);
  for (; *text; text++) {
    if (*text == '\n' || *text == START || *text == '\\') fputc('\\', output);
    fputc(*text == '\n' ? 'n' : *text == START ? 's' : *text, output);
  }
  fputc('\n', output);
}

void hp_answer(const char *format, ...) {
  char *text;
  va_list values;
  va_start(values, format);
  if (vasprintf(&text, format, values) < 0) err(1, "answer");
  va_end(values);
  write_answer("text", "", text);
  free(text);
}

void hp_refuse(const char *reason) {
  is_refused = true;
  write_answer("error", "error: ", reason);
}

/* Sets the id and copies the payload. Returns the payload's length, or -1 for a malformed frame. */
static ssize_t parse_frame(const char *frame, const char *end, char *payload) {
  int id_length = strspn(frame + 1, ID_CHARACTERS);
  const char *kind = frame + 1 + id_length;
  bool is_quoted = strncmp(kind, " confirm ", 9) == 0;
  strcpy(id, "-");
  if (id_length < 1 || id_length > 64 || !(is_quoted || strncmp(kind, " request ", 9) == 0)) return -1;
  snprintf(id, sizeof id, "%.*s", id_length, frame + 1);
  if (*end != '\n') return -1;
  ssize_t length = 0;
  for (const char *at = kind + 9; at < end; at++) {
    if (*at != '\\') payload[length++] = *at;
    else if (*++at == '\\') payload[length++] = '\\';
    else if (*at == 'n') payload[length++] = '\n';
    else if (*at == 's') payload[length++] = START;
    else return -1;
  }
  if (is_quoted) fwrite(frame, 1, end + 1 - frame, output);
  return length;
}

/* Serves the message that begins at `start`, and returns its end. */
static const char *serve_message(struct hp_request *request, const char *start, const char *input_end, hp_handler *handle) {
  const char *end = request->read_only ? input_end : start + 1;
  while (end < input_end && *end != '\n' && *end != START) end++;
  ssize_t length = end - start;
  char *payload = calloc(length + 1, 1);
  if (!payload) err(1, "message");
  if (*start == START && !request->read_only) {
    length = parse_frame(start, end, payload);
  } else {
    strcpy(id, request->read_only ? "-" : "");
    if (length > 0 && end[-1] == (request->read_only ? '\n' : '\r')) length--;
    memcpy(payload, start, length);
  }
  request->text = payload;
  request->length = length;
  if (length < 0) hp_refuse("malformed frame");
  else handle(request);
  free(payload);
  return end;
}

/* Returns the number of bytes written, which is at most `room`. */
static size_t serve_user(struct hp_request *request, int source, int target, size_t room, hp_handler *handle) {
  size_t length, size = 0, fitting = 0;
  char *input = read_all(source, &length), *answers;
  if (!(output = open_memstream(&answers, &size))) err(1, "output");
  const char *at = input;
  for (int left = request->read_only ? 1 : MAX_USER_MESSAGES; left > 0 && size <= room; left--) {
    if (!request->read_only && (at += strspn(at, "\n")) == input + length) break;
    at = serve_message(request, at, input + length, handle);
    if (fflush(output)) err(1, "output");
    if (size <= room) fitting = size;
    end_request(!is_refused && size <= room);
  }
  if (fclose(output) || (fitting > 0 && write(target, answers, fitting) != (ssize_t)fitting)) err(1, "output");
  free(answers);
  free(input);
  return fitting;
}

/* The node's JSON holds only names, numbers and hex digits, so a search for a name is enough. */
static const char *after(const char *list, const char *name) {
  const char *found = strstr(list, name);
  if (!found) errx(1, "a node must start this contract: try `hp-p2p dev`");
  return found + strlen(name);
}

void hp_serve(hp_handler *handle) {
  size_t length, room = MAX_OUTPUT;
  char *list = read_all(STDIN_FILENO, &length);
  struct hp_request request = {.read_only = strstr(list, "\"readonly\": true") != NULL};
  is_read = request.read_only;
  sscanf(after(list, "\"time\":"), " \"%lld", &request.time);
  sscanf(after(list, "\"lcl\":"), " \"%64[0-9a-f]", request.ledger_hash);
  /* Each user takes more than 64 bytes of the list. */
  struct user { char key[65]; int source, target; } *users = calloc(length / 64 + 1, sizeof *users), *last = users;
  if (!users) err(1, "users");
  const char *at = after(list, "\"user\":");
  int used;
  for (; sscanf(at, " %*[{,] \"%64[0-9a-f]\": [ %d, %d ]%n", last->key, &last->source, &last->target, &used) == 3; last++) {
    at += used;
  }
  /* The agreed order names the users with input by their places. Without it, the keys decide. */
  const char *order = strstr(list, "\"order\":") ? after(list, "\"order\":") : NULL;
  for (int place = 0; order ? sscanf(order, " %*[[,] %d%n", &place, &used) == 1 : users + place < last; place++) {
    if (order) order += used;
    const struct user *user = users + place;
    strcpy(request.user, user->key);
    room -= serve_user(&request, user->source, user->target, room < MAX_USER_OUTPUT ? room : MAX_USER_OUTPUT, handle);
  }
  free(users);
  free(list);
}
