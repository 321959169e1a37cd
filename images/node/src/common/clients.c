#define _GNU_SOURCE
#include "clients.h"

#include <string.h>

#define CACHE_SIZE 4096

static struct {
  struct endpoints endpoints;
  struct client client;
} cache[CACHE_SIZE];
static unsigned long long n_inserted; /* the oldest are overwritten */

static size_t count_entries(void) { return n_inserted < CACHE_SIZE ? (size_t)n_inserted : CACHE_SIZE; }

void cache_client(const struct endpoints *endpoints, const struct client *client) {
  cache[n_inserted % CACHE_SIZE].endpoints = *endpoints;
  cache[n_inserted % CACHE_SIZE].client = *client;
  n_inserted++;
}

int find_client(const struct endpoints *endpoints, struct client *out) {
  for (size_t age = 1; age <= count_entries(); age++) {
    size_t i = (size_t)((n_inserted - age) % CACHE_SIZE);
    if (memcmp(&cache[i].endpoints, endpoints, sizeof *endpoints) != 0) continue;
    *out = cache[i].client;
    return 0;
  }
  return -1;
}

void forget_client(const struct endpoints *endpoints) {
  for (size_t i = 0; i < count_entries(); i++)
    if (memcmp(&cache[i].endpoints, endpoints, sizeof *endpoints) == 0) memset(&cache[i], 0, sizeof cache[i]);
}
