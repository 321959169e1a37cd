/*
 * Usage: guest-modprobe [--report] [-q] [--] NAME...
 *
 * Loads modules for the guest kernel with virtual time, and reports those that it lacks (features.h). A boot needs a dozen,
 * and kmod's libraries would take ten times as long to start as a module takes to load. It reads modules.alias and modules.dep
 * (modules.dep(5)), and parameters from the kernel's command line. With --report, it only reports.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "../common/buf.h"
#include "../common/die.h"
#include "features.h"

enum { MAX_NAME = 128 };

/* Returns the text of a file. The caller frees it. */
static struct buf read_text(const char *path) {
  static char part[65536];
  struct buf text = {0};
  int fd = open(path, O_RDONLY);
  for (ssize_t n; (n = read(fd, part, sizeof part)) > 0;) buf_add(&text, part, (size_t)n);
  buf_add(&text, "", 1);
  close(fd);
  return text;
}

/* Writes the name of the module with this path or name. Dashes and underscores are equivalent. */
static void get_module_name(const char *path, size_t len, char name[MAX_NAME]) {
  const char *slash = memrchr(path, '/', len), *start = slash ? slash + 1 : path;
  snprintf(name, MAX_NAME, "%.*s", (int)(path + len - start), start);
  name[strcspn(name, ".")] = 0;
  for (char *dash = name; (dash = strchr(dash, '-'));) *dash = '_';
}

static void resolve_alias(const char *request, char name[MAX_NAME]) {
  struct buf aliases = read_text("modules.alias");
  get_module_name(request, strlen(request), name);
  for (char *rest = aliases.data, *line; (line = strsep(&rest, "\n"));) {
    const char *keyword = strsep(&line, " "), *pattern = strsep(&line, " ");
    if (line && strcmp(keyword, "alias") == 0 && fnmatch(pattern, request, 0) == 0) get_module_name(line, strlen(line), name);
  }
  buf_free(&aliases);
}

/* Loads the last of some paths first, and returns whether all are loaded. */
static int load_files(char *paths) {
  char *path = strsep(&paths, ": "), name[MAX_NAME], state_path[MAX_NAME], prefix[MAX_NAME + 2];
  if (paths && !load_files(paths)) return 0;
  if (!*path) return 1;
  get_module_name(path, strlen(path), name);
  snprintf(state_path, sizeof state_path, "/sys/module/%.100s/initstate", name);
  if (access(state_path, F_OK) == 0) return 1;
  struct buf command_line = read_text("/proc/cmdline");
  snprintf(prefix, sizeof prefix, " %s.", name);
  char *setting = strstr(command_line.data, prefix), *parameter = setting ? setting + strlen(prefix) : NULL;
  int is_loaded = syscall(SYS_finit_module, open(path, O_RDONLY), parameter ? strsep(&parameter, " \n") : "", 0) == 0 || errno == EEXIST;
  buf_free(&command_line);
  return is_loaded;
}

static int load_module(const char *request) {
  char wanted[MAX_NAME], name[MAX_NAME];
  struct buf dependencies = read_text("modules.dep");
  int is_loaded = 0;
  resolve_alias(request, wanted);
  for (char *rest = dependencies.data, *line; !is_loaded && (line = strsep(&rest, "\n"));) {
    get_module_name(line, strcspn(line, ":"), name);
    is_loaded = *name && strcmp(name, wanted) == 0 && load_files(line);
  }
  buf_free(&dependencies);
  return is_loaded;
}

static int matches_any(const char *const *patterns, const char *text) {
  while (*patterns && fnmatch(*patterns, text, 0) != 0) patterns++;
  return *patterns != NULL;
}

/*
 * The kernel also asks for names that no kernel has: any interface or generic netlink family that a program looks for, a
 * protocol with its socket type before the protocol alone, the port of a bridge as if it were a type of link, and an
 * expression of nftables for one family before the one for all.
 */
static int is_feature(const char *request) {
  static const char *const features[] = {"net-*", "rtnl-link-*", "ip_vs_*", "tcp[-_]*", "fs-*", "nft-*", "ipt_*", "ip6t_*", "nfct-helper-*", NULL};
  static const char *const guesses[] = {"*-family-*", "*-type-*", "*_slave", "nft-expr-[0-9]*", NULL};
  return matches_any(features, request) && !matches_any(guesses, request);
}

int main(int argc, char **argv) {
  struct utsname kernel;
  int status = 0, only_reports = argc > 1 && strcmp(argv[1], "--report") == 0;
  if (uname(&kernel) < 0 || chdir("/lib/modules") < 0 || chdir(kernel.release) < 0) die("cannot find the modules: %s", strerror(errno));
  for (int i = 1; i < argc; i++) {
    if (argv[i][0] == '-' || (!only_reports && load_module(argv[i]))) continue;
    if (is_feature(argv[i])) dprintf(open(MISSING_MODULES_FIFO, O_WRONLY), "%s\n", argv[i]);
    status = 1;
  }
  return status;
}
