/* HTTP/2 (RFC 9113). A request gets its response once its body has arrived. */
#define _GNU_SOURCE
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../common/die.h"
#include "pages.h"

#define MAX_HEADERS 64

struct stream {
  struct request request;
  struct page page;
};

static int open_stream(nghttp2_session *h2, const nghttp2_frame *frame, void *session) {
  (void)session;
  if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST) return 0;
  struct stream *stream = calloc(1, sizeof *stream);
  if (!stream) die("out of memory");
  if (nghttp2_session_set_stream_user_data(h2, frame->hd.stream_id, stream) != 0) free(stream);
  return 0;
}

static int close_stream(nghttp2_session *h2, int32_t id, uint32_t error, void *session) {
  (void)error, (void)session;
  struct stream *stream = nghttp2_session_get_stream_user_data(h2, id);
  if (stream) free_page(&stream->page);
  free(stream);
  nghttp2_session_set_stream_user_data(h2, id, NULL);
  return 0;
}

static int read_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name, size_t name_len, const uint8_t *value, size_t len, uint8_t flags, void *session) {
  (void)flags, (void)session;
  struct stream *stream = nghttp2_session_get_stream_user_data(h2, frame->hd.stream_id);
  if (stream) set_request_field(&stream->request, (const char *)name, name_len, (const char *)value, len);
  return 0;
}

static nghttp2_ssize write_body(nghttp2_session *h2, int32_t id, uint8_t *out, size_t size, uint32_t *flags, nghttp2_data_source *source, void *session) {
  (void)h2, (void)id, (void)session;
  struct buf *body = source->ptr;
  if (size >= body->len) size = body->len, *flags |= NGHTTP2_DATA_FLAG_EOF;
  memcpy(out, body->data, size);
  buf_drop(body, size);
  return (nghttp2_ssize)size;
}

static int respond(nghttp2_session *h2, const nghttp2_frame *frame, void *session) {
  struct session *s = session;
  struct stream *stream = nghttp2_session_get_stream_user_data(h2, frame->hd.stream_id);
  if (!stream || frame->hd.type > NGHTTP2_HEADERS || !(frame->hd.flags & NGHTTP2_FLAG_END_STREAM)) return 0;
  s->request = stream->request;
  struct page *p = &stream->page;
  *p = build_page(s);
  char status[16], *end = p->headers.data + p->headers.len;
  nghttp2_nv headers[MAX_HEADERS] = {{(uint8_t *)":status", (uint8_t *)status, 7, (size_t)snprintf(status, sizeof status, "%d", p->status), 0}};
  size_t n = 1;
  for (char *line = p->headers.data, *line_end; n < MAX_HEADERS && (line_end = memmem(line, (size_t)(end - line), "\r\n", 2)); line = line_end + 2) {
    char *colon = memmem(line, (size_t)(line_end - line), ": ", 2);
    if (colon) headers[n++] = (nghttp2_nv){(uint8_t *)line, (uint8_t *)colon + 2, (size_t)(colon - line), (size_t)(line_end - colon - 2), 0};
  }
  nghttp2_data_provider2 body = {{.ptr = &p->body}, write_body};
  return nghttp2_submit_response2(h2, frame->hd.stream_id, headers, n, p->body.len > 0 ? &body : NULL);
}

static void start_http2(struct session *s) {
  static nghttp2_session_callbacks *callbacks;
  static nghttp2_option *options;
  if (!callbacks && (nghttp2_session_callbacks_new(&callbacks) != 0 || nghttp2_option_new(&options) != 0)) die("out of memory");
  /* HAProxy's health checks have no :authority by default. */
  nghttp2_option_set_no_http_messaging(options, 1);
  nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, open_stream);
  nghttp2_session_callbacks_set_on_header_callback(callbacks, read_header);
  nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, respond);
  nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, close_stream);
  if (nghttp2_session_server_new2(&s->http2, callbacks, s, options) != 0 || nghttp2_submit_settings(s->http2, 0, NULL, 0) != 0) die("out of memory");
  s->state = HTTP2;
}

int handle_http2(struct session *s) {
  if (!s->http2) start_http2(s);
  int has_failed = nghttp2_session_mem_recv2(s->http2, (uint8_t *)s->in.data, s->in.len) < 0;
  s->in.len = 0;
  const uint8_t *data;
  for (nghttp2_ssize n; !has_failed && (n = nghttp2_session_mem_send2(s->http2, &data)) > 0;) buf_add(&s->out, data, (size_t)n);
  s->is_closing = has_failed || !nghttp2_session_want_read(s->http2);
  return 1;
}

void free_http2(struct session *s) {
  if (!s->http2) return;
  /* The library does not close the streams that are still open. They are among the latest, unless a client is very slow. */
  int32_t last = nghttp2_session_get_last_proc_stream_id(s->http2);
  for (int32_t id = last; id > 0 && last - id < 2048; id -= 2) close_stream(s->http2, id, 0, s);
  nghttp2_session_del(s->http2);
}
