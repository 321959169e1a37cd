/* The TLS settings that the lab's clients and servers share. None verifies its peer's certificate. */
#ifndef TLS_CONFIG_H
#define TLS_CONFIG_H

#include <mbedtls/ssl.h>

/* The key of the lab's certificate, once a configuration has that. */
extern mbedtls_pk_context lab_key;

/* A random number generator for Mbed TLS. Available once a configuration exists. */
int generate_random(void *unused, unsigned char *out, size_t len);

/* `endpoint` is MBEDTLS_SSL_IS_CLIENT or MBEDTLS_SSL_IS_SERVER. Exits on failure. */
void init_tls_config(mbedtls_ssl_config *config, int endpoint, int has_certificate);

#endif
