/*
 * Usage: dump-checkers
 *
 * Prints the age of keepalived's checker process in seconds, then the state of its health checkers, which it writes to a
 * file on SIGUSR1 (keepalived(8)). Prints only the age if no file appears, and nothing if the process is not running.
 *
 * Tests poll this. As a shell script it costs ten times as much in a guest kernel, where every process is expensive.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <glob.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "../common/die.h"

/* `instance`, `use_pid_dir` and `net_namespace` move the PID file. */
#define PID_FILES "/run/{,keepalived/,keepalived/*/}checkers*.pid"
#define DUMP_FILES "/tmp/keepalived_check*.data"

enum { POLL_INTERVAL_MS = 5, MAX_POLLS = 600, START_TIME_FIELD = 22 };

/* Returns the paths that match, followed by NULL. They are valid until the next call with the same `found`. */
static char **find_paths(const char *pattern, glob_t *found) {
  static char *none[] = {NULL};
  globfree(found);
  return glob(pattern, GLOB_BRACE, NULL, found) == 0 ? found->gl_pathv : none;
}

/* Reads the start of a file as a string, which is empty on an error. */
static void read_text(const char *path, char *text, size_t size) {
  FILE *file = fopen(path, "re");
  text[file ? fread(text, 1, size - 1, file) : 0] = 0;
  if (file) fclose(file);
}

/* Returns a process's age in seconds, or -1 if it does not exist. See proc_pid_stat(5). */
static long long read_age_seconds(int pid) {
  char path[64], text[1024];
  long long start_ticks;
  struct timespec now;
  snprintf(path, sizeof path, "/proc/%d/stat", pid);
  read_text(path, text, sizeof text);
  const char *field = strrchr(text, ')'); /* the end of field 2, which may contain spaces */
  for (int i = 2; field && i < START_TIME_FIELD; i++) field = strchr(field + 1, ' ');
  if (!field || sscanf(field, "%lld", &start_ticks) != 1) return -1;
  long ticks_per_second = sysconf(_SC_CLK_TCK);
  clock_gettime(CLOCK_BOOTTIME, &now);
  return (now.tv_sec * ticks_per_second + now.tv_nsec * ticks_per_second / 1000000000 - start_ticks) / ticks_per_second;
}

/* Returns whether a process has a file open whose path starts with `prefix`. */
static int has_open_file(int pid, const char *prefix) {
  static glob_t found;
  char pattern[64], target[PATH_MAX];
  size_t len = strlen(prefix);
  snprintf(pattern, sizeof pattern, "/proc/%d/fd/*", pid);
  for (char **link = find_paths(pattern, &found); *link; link++)
    if (readlink(*link, target, sizeof target) >= (ssize_t)len && memcmp(target, prefix, len) == 0) return 1;
  return 0;
}

/* Prints the first line of a dump and its section on health checkers. Returns whether there was anything to print. */
static int print_dump(const char *path) {
  char *line = NULL;
  size_t capacity = 0, count = 0;
  FILE *file = fopen(path, "re");
  for (int in_section = 0; file && getline(&line, &capacity, file) > 0; count++) {
    in_section |= strstr(line, "< Health checkers >") != NULL;
    if (count == 0 || in_section) fputs(line, stdout);
  }
  if (file) fclose(file);
  return count > 0;
}

int main(void) {
  glob_t found = {0};
  int pid = 0;
  long long age_seconds = -1;
  for (char **path = find_paths(PID_FILES, &found), text[32]; *path && age_seconds < 0; path++) {
    read_text(*path, text, sizeof text);
    if (sscanf(text, "%d", &pid) == 1) age_seconds = read_age_seconds(pid);
  }
  if (age_seconds < 0) return 0;
  printf("%lld\n", age_seconds);

  for (char **path = find_paths(DUMP_FILES, &found); *path; path++) unlink(*path);
  if (kill(pid, SIGUSR1) < 0) die("cannot signal process %d: %s", pid, strerror(errno));
  for (int i = 0; i < MAX_POLLS; i++) {
    usleep(1000 * POLL_INTERVAL_MS);
    const char *path = *find_paths(DUMP_FILES, &found);
    /* The file is complete once keepalived has closed it. */
    if (path && !has_open_file(pid, path) && print_dump(path)) break;
  }
  return 0;
}
