#define _GNU_SOURCE
#include "tls.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../common/die.h"
#include "../common/tls-config.h"

/* Further names get the lab's own certificate. */
#define MAX_NAMES 256

static struct {
  char name[256];
  mbedtls_x509_crt certificate;
} issued[MAX_NAMES];
static size_t n_issued;

static int issue_certificate(const char *name, mbedtls_x509_crt *out) {
  unsigned char der[2048], serial[] = {1, (unsigned char)n_issued};
  mbedtls_x509write_cert draft;
  mbedtls_x509_san_list names = {{.type = MBEDTLS_X509_SAN_DNS_NAME, .san.unstructured_name = {0, strlen(name), (unsigned char *)name}}, NULL};
  mbedtls_x509write_crt_init(&draft);
  mbedtls_x509write_crt_set_subject_key(&draft, &lab_key);
  mbedtls_x509write_crt_set_issuer_key(&draft, &lab_key);
  mbedtls_x509write_crt_set_md_alg(&draft, MBEDTLS_MD_SHA256);
  int has_failed = mbedtls_x509write_crt_set_subject_name(&draft, "CN=responder") || mbedtls_x509write_crt_set_issuer_name(&draft, "CN=lvslab") ||
                   mbedtls_x509write_crt_set_serial_raw(&draft, serial, sizeof serial) ||
                   mbedtls_x509write_crt_set_validity(&draft, "20000101000000", "21000101000000") ||
                   mbedtls_x509write_crt_set_subject_alternative_name(&draft, &names);
  int len = has_failed ? -1 : mbedtls_x509write_crt_der(&draft, der, sizeof der, generate_random, NULL);
  mbedtls_x509write_crt_free(&draft);
  mbedtls_x509_crt_init(out);
  return len < 0 ? len : mbedtls_x509_crt_parse_der(out, der + sizeof der - len, (size_t)len);
}

/* A proxy that verifies its servers requires the name that it has sent (RFC 6066 section 3). */
static int choose_certificate(mbedtls_ssl_context *ssl) {
  const struct tls *t = mbedtls_ssl_get_user_data_p(ssl);
  char name[sizeof issued->name];
  size_t i = 0, len;
  const char *sent = (const char *)mbedtls_ssl_get_hs_sni(ssl, &len);
  if (!sent && !t->default_name) return 0;
  snprintf(name, sizeof name, "%.*s", sent ? (int)len : (int)sizeof name - 1, sent ? sent : t->default_name);
  while (i < n_issued && strcmp(issued[i].name, name) != 0) i++;
  if (i == n_issued) {
    if (i == MAX_NAMES || issue_certificate(name, &issued[i].certificate) != 0) return 0;
    strcpy(issued[n_issued++].name, name);
  }
  return mbedtls_ssl_set_hs_own_cert(ssl, &issued[i].certificate, &lab_key);
}

static int add_output(void *context, const unsigned char *data, size_t len) {
  buf_add(&((struct tls *)context)->out, data, len);
  return (int)len;
}

static int take_input(void *context, unsigned char *data, size_t len) {
  struct buf *in = &((struct tls *)context)->in;
  if (in->len == 0) return MBEDTLS_ERR_SSL_WANT_READ;
  if (len > in->len) len = in->len;
  memcpy(data, in->data, len);
  buf_drop(in, len);
  return (int)len;
}

struct tls *tls_open(const char *default_name) {
  static const char *protocols[] = {"h2", "http/1.1", "http/1.0", NULL};
  static mbedtls_ssl_config config;
  static int is_ready;
  if (!is_ready++) {
    init_tls_config(&config, MBEDTLS_SSL_IS_SERVER, 1);
    mbedtls_ssl_conf_alpn_protocols(&config, protocols);
    mbedtls_ssl_conf_cert_cb(&config, choose_certificate);
  }
  struct tls *t = calloc(1, sizeof *t);
  if (!t) die("out of memory");
  mbedtls_ssl_init(&t->ssl);
  if (mbedtls_ssl_setup(&t->ssl, &config) != 0) die("out of memory");
  t->default_name = default_name;
  mbedtls_ssl_set_user_data_p(&t->ssl, t);
  mbedtls_ssl_set_bio(&t->ssl, t, add_output, take_input, NULL);
  return t;
}

int tls_read(struct tls *t, struct buf *plain) {
  unsigned char part[16384];
  int n = -1;
  while (!t->is_closed && (n = mbedtls_ssl_read(&t->ssl, part, sizeof part)) > 0) buf_add(plain, part, (size_t)n);
  return n == MBEDTLS_ERR_SSL_WANT_READ ? 0 : -1;
}

void tls_write(struct tls *t, struct buf *plain, int is_last) {
  int n = 1;
  for (size_t at = 0; at < plain->len && n > 0; at += (size_t)n) n = mbedtls_ssl_write(&t->ssl, (unsigned char *)plain->data + at, plain->len - at);
  plain->len = 0;
  if (is_last && !t->is_closed) mbedtls_ssl_close_notify(&t->ssl);
  t->is_closed |= is_last;
}

void tls_free(struct tls *t) {
  if (!t) return;
  mbedtls_ssl_free(&t->ssl);
  buf_free(&t->in);
  buf_free(&t->out);
  free(t);
}
