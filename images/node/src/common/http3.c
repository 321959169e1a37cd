#define _GNU_SOURCE
#include "http3.h"

#include <curl/curl.h>
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "buf.h"
#include "die.h"

struct http3 {
  int fd;
  /* Each has its own pool, so that no other request can take its connection. */
  CURLM *multi;
  CURL *easy;
  struct curl_slist *headers, *destination;
  struct buf head, body, response;
  int socket_requests;
  int is_waiting;  /* for a response */
  int has_responded;
  int is_running;  /* libcurl has not finished the request */
};

void http3_require(char **argv) {
  (void)argv;
}

static size_t add_header(char *line, size_t size, size_t count, void *context) {
  static const char version[] = "HTTP/3";
  struct http3 *h = context;
  size_t len = size * count;
  if (len > strlen(version) && strncmp(line, version, strlen(version)) == 0) {
    buf_free(&h->head); /* of an interim response */
    buf_print(&h->head, "HTTP/1.1%.*s", (int)(len - strlen(version)), line + strlen(version));
  } else if (len > strlen("\r\n")) {
    buf_add(&h->head, line, len);
  }
  return len;
}

static size_t add_body(char *data, size_t size, size_t count, void *context) {
  buf_add(&((struct http3 *)context)->body, data, size * count);
  return size * count;
}

/* libcurl asks again if it finds that the connection has ended. That would hide the failure. */
static curl_socket_t lend_socket(void *context, curlsocktype purpose, struct curl_sockaddr *address) {
  struct http3 *h = context;
  (void)purpose, (void)address;
  return h->socket_requests++ > 0 ? CURL_SOCKET_BAD : h->fd;
}

static int keep_socket(void *context, curl_socket_t fd) {
  (void)context, (void)fd;
  return 0;
}

struct http3 *http3_open(int fd) {
  struct http3 *h = calloc(1, sizeof *h);
  if (!h || !(h->multi = curl_multi_init()) || !(h->easy = curl_easy_init())) die("out of memory");
  h->fd = fd;
  curl_easy_setopt(h->easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_3ONLY);
  curl_easy_setopt(h->easy, CURLOPT_SSL_VERIFYPEER, 0L);
  curl_easy_setopt(h->easy, CURLOPT_SSL_VERIFYHOST, 0L);
  curl_easy_setopt(h->easy, CURLOPT_PROXY, "");
  curl_easy_setopt(h->easy, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(h->easy, CURLOPT_PATH_AS_IS, 1L);
  /* By default, it would discard a connection that has been idle for two minutes. */
  curl_easy_setopt(h->easy, CURLOPT_MAXAGE_CONN, 86400L);
  curl_easy_setopt(h->easy, CURLOPT_HEADERFUNCTION, add_header);
  curl_easy_setopt(h->easy, CURLOPT_HEADERDATA, h);
  curl_easy_setopt(h->easy, CURLOPT_WRITEFUNCTION, add_body);
  curl_easy_setopt(h->easy, CURLOPT_WRITEDATA, h);
  curl_easy_setopt(h->easy, CURLOPT_OPENSOCKETFUNCTION, lend_socket);
  curl_easy_setopt(h->easy, CURLOPT_OPENSOCKETDATA, h);
  curl_easy_setopt(h->easy, CURLOPT_CLOSESOCKETFUNCTION, keep_socket);
  return h;
}

/* Makes libcurl connect to the socket's peer, whatever host the URL has. Returns 0, or -1 and sets errno. */
static int set_destination(struct http3 *h) {
  struct sockaddr_storage peer = {0};
  socklen_t peer_len = sizeof peer;
  char address[64], port[8], rule[96];
  if (getpeername(h->fd, (struct sockaddr *)&peer, &peer_len) < 0) return -1;
  getnameinfo((struct sockaddr *)&peer, peer_len, address, sizeof address, port, sizeof port, NI_NUMERICHOST | NI_NUMERICSERV);
  snprintf(rule, sizeof rule, peer.ss_family == AF_INET6 ? "::[%s]:%s" : "::%s:%s", address, port);
  h->destination = curl_slist_append(NULL, rule);
  curl_easy_setopt(h->easy, CURLOPT_CONNECT_TO, h->destination);
  return 0;
}

/* Converts a request head from add_request_head to libcurl's options. HTTP/3 has no Connection header (RFC 9114 section 4.2). */
static void set_request(struct http3 *h, char *head) {
  const char *method = strsep(&head, " "), *path = strsep(&head, " ");
  struct buf url = {0};
  strsep(&head, "\n");
  curl_slist_free_all(h->headers);
  h->headers = NULL;
  for (char *line; (line = strsep(&head, "\r\n"));) {
    if (url.len == 0 && strncasecmp(line, "Host: ", strlen("Host: ")) == 0) buf_print(&url, "https://%s%s", line + strlen("Host: "), path);
    else if (*line && strncasecmp(line, "Connection:", strlen("Connection:")) != 0) h->headers = curl_slist_append(h->headers, line);
  }
  buf_add(&url, "", 1);
  curl_easy_setopt(h->easy, CURLOPT_URL, url.data);
  curl_easy_setopt(h->easy, CURLOPT_CUSTOMREQUEST, method);
  curl_easy_setopt(h->easy, CURLOPT_HTTPHEADER, h->headers);
  buf_free(&url);
}

ssize_t http3_send(struct http3 *h, const char *head, size_t len) {
  if (!h->destination && set_destination(h) < 0) return -1;
  char *text = strndup(head, len);
  if (!text) die("out of memory");
  set_request(h, text);
  free(text);
  curl_multi_add_handle(h->multi, h->easy);
  h->is_waiting = 1;
  curl_multi_perform(h->multi, &h->is_running);
  return (ssize_t)len;
}

static int to_errno(const struct http3 *h, CURLcode result) {
  long error = 0;
  curl_easy_getinfo(h->easy, CURLINFO_OS_ERRNO, &error);
  if (h->socket_requests > 1) return ECONNRESET;
  if (error == ECONNREFUSED || error == EHOSTUNREACH || error == ENETUNREACH) return (int)error;
  if (result == CURLE_OPERATION_TIMEDOUT) return ETIMEDOUT;
  if (result == CURLE_COULDNT_CONNECT) return ECONNREFUSED;
  return h->has_responded ? ECONNRESET : ECONNABORTED;
}

/* Lets libcurl work. Returns 0 once the response is complete, or else an errno. */
static int await_response(struct http3 *h) {
  curl_multi_perform(h->multi, &h->is_running);
  const CURLMsg *message = curl_multi_info_read(h->multi, &(int){0});
  if (!message) return EAGAIN;
  CURLcode result = message->data.result;
  curl_multi_remove_handle(h->multi, h->easy);
  h->is_waiting = 0;
  if (result != CURLE_OK) return to_errno(h, result);
  h->has_responded = 1;
  buf_add(&h->response, h->head.data, h->head.len);
  buf_print(&h->response, "content-length: %zu\r\n\r\n", h->body.len);
  if (h->body.len > 0) buf_add(&h->response, h->body.data, h->body.len);
  buf_free(&h->body);
  return 0;
}

ssize_t http3_recv(struct http3 *h, void *data, size_t len) {
  int error = h->is_waiting ? await_response(h) : 0;
  if (error || h->response.len == 0) {
    errno = error ? error : EAGAIN;
    return -1;
  }
  size_t size = len < h->response.len ? len : h->response.len;
  memcpy(data, h->response.data, size);
  buf_drop(&h->response, size);
  return (ssize_t)size;
}

long http3_timeout_ms(struct http3 *h) {
  long timeout_ms = -1;
  if (!h->is_waiting) return -1;
  if (!h->is_running) return 0;
  curl_multi_timeout(h->multi, &timeout_ms);
  return timeout_ms;
}

void http3_close(struct http3 *h) {
  curl_multi_remove_handle(h->multi, h->easy);
  curl_easy_cleanup(h->easy);
  curl_multi_cleanup(h->multi);
  curl_slist_free_all(h->headers);
  curl_slist_free_all(h->destination);
  buf_free(&h->head);
  buf_free(&h->body);
  buf_free(&h->response);
  free(h);
}
