#include "tls-config.h"

#include <psa/crypto.h>

#include "die.h"

#define CERTIFICATE_FILE "/lab/tls/cert.pem"
#define KEY_FILE "/lab/tls/key.pem"

mbedtls_pk_context lab_key;

int generate_random(void *unused, unsigned char *out, size_t len) {
  (void)unused;
  return psa_generate_random(out, len);
}

void init_tls_config(mbedtls_ssl_config *config, int endpoint, int has_certificate) {
  static mbedtls_x509_crt certificate;
  mbedtls_ssl_config_init(config);
  if (psa_crypto_init() != PSA_SUCCESS || mbedtls_ssl_config_defaults(config, endpoint, MBEDTLS_SSL_TRANSPORT_STREAM, MBEDTLS_SSL_PRESET_DEFAULT) != 0)
    die("cannot initialize TLS: out of memory or entropy");
  mbedtls_ssl_conf_authmode(config, MBEDTLS_SSL_VERIFY_NONE);
  mbedtls_ssl_conf_rng(config, generate_random, NULL);
  if (!has_certificate) return;
  if (!certificate.raw.p && (mbedtls_x509_crt_parse_file(&certificate, CERTIFICATE_FILE) != 0 || mbedtls_pk_parse_keyfile(&lab_key, KEY_FILE, NULL, generate_random, NULL) != 0))
    die("cannot read " CERTIFICATE_FILE " and " KEY_FILE);
  if (mbedtls_ssl_conf_own_cert(config, &certificate, &lab_key) != 0) die("out of memory");
}
