package uiproxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/logmask"
)

// Spark's workers serve any range of a log as it is. To mask a secret that a range cuts through, the master reads the
// margins on both sides with requests of their own. One wider request would not do, because Spark replaces invalid
// bytes, and the offsets within its response are then unknown.

const (
	// logPrefix starts a response of /log/, and logPageMark precedes the text on Spark's /logPage/.
	logPrefix   = "==== Bytes "
	logPageMark = `<span id="log-data">`
	// maxLogPage limits a page that may show a log, which is masked in memory.
	maxLogPage = 4 << 20
)

var errLargeLogPage = errors.New("the log page is too large")

var (
	// plainName matches the parameter names that Spark does not change (XssSafeRequest). Another name could override
	// the parameters of the request for a margin.
	plainName = regexp.MustCompile(`^\w+$`)
	// assetType matches the content types that hold no output of a job, and that a chance match would break.
	assetType = regexp.MustCompile(`^(image/|font/|text/css|\w+/(x-)?javascript)`)
	// logPage matches the range and the text of Spark's log page (worker/ui/LogPage.scala).
	logPage = regexp.MustCompile(`(?s)` + logPageMark + `\s*Showing \d+ Bytes: (\d+) - (\d+) of (\d+)` +
		`.*?<pre[^>]*>(.*?)</pre>`)
)

func (c *Client) mask() logmask.Mask {
	if c.Mask == nil {
		return logmask.Mask{}
	}
	return c.Mask()
}

// logSource is a log on a peer.
type logSource struct {
	client          *Client
	peer            Peer
	withCredentials bool
	mask            logmask.Mask
	// query holds the parameters of /log/ that identify the log.
	query url.Values
}

// read requests length bytes from offset, or from the end if that is negative. The response is not masked.
func (s logSource) read(ctx context.Context, offset, length int64) (string, error) {
	q := maps.Clone(s.query)
	q.Set("byteLength", strconv.FormatInt(length, 10))
	if offset >= 0 {
		q.Set("offset", strconv.FormatInt(offset, 10))
	}
	// Spark replaces each invalid byte with three.
	return s.client.readText(ctx, s.peer, "/log/?"+q.Encode(), s.withCredentials, 3*length+maxHeader)
}

// readExactly returns the text from byte start up to end.
func (s logSource) readExactly(ctx context.Context, start, end int64) (string, error) {
	if start == end {
		return "", nil
	}
	body, err := s.read(ctx, start, end-start)
	if err != nil {
		return "", err
	}
	head, text, _ := strings.Cut(body, "\n")
	var got adminapi.Log
	if err := parseLogRange(head, &got); err != nil {
		return "", err
	}
	if got.Start != start || got.End != end {
		return "", errors.New("the log is being rolled")
	}
	return text, nil
}

// margins returns the text before and after a part of the log.
func (s logSource) margins(ctx context.Context, part adminapi.Log) (before, after string, err error) {
	if part.Start == part.End {
		return "", "", nil
	}
	for name := range s.query {
		if !plainName.MatchString(name) {
			return "", "", fmt.Errorf("invalid parameter %q", name)
		}
	}
	before, err = s.readExactly(ctx, max(0, part.Start-s.mask.Margin()), part.Start)
	if err != nil {
		return "", "", err
	}
	after, err = s.readExactly(ctx, part.End, part.End+min(s.mask.Margin(), part.Size-part.End))
	if err != nil {
		return "", "", err
	}
	return before, after, nil
}

// maskPart returns the masked text of a part of the log.
func (s logSource) maskPart(ctx context.Context, part adminapi.Log) (string, error) {
	before, after, err := s.margins(ctx, part)
	if err != nil {
		return "", err
	}
	return s.mask.Part(before, part.Text, after), nil
}

// maskResponse hides the secrets in a proxied response. The caller closes the body, also after an error.
func (p *Proxy) maskResponse(resp *http.Response, t *proxyTarget) error {
	contentType := resp.Header.Get("Content-Type")
	if t.mask.Empty() || assetType.MatchString(contentType) {
		return nil
	}
	resp.Header.Del("Accept-Ranges")
	request := resp.Request
	source := logSource{
		client: p.opts.Client, peer: t.peer, withCredentials: t.authenticated, mask: t.mask, query: request.URL.Query(),
	}
	body := bufio.NewReader(resp.Body)
	start, _ := body.Peek(len(logPrefix)) // The next read fails in the same way.
	// A peer serves each of these under many paths.
	isLog := string(start) == logPrefix
	mayBeLogPage := strings.HasPrefix(contentType, "text/html") && strings.Contains(request.URL.Path, "log")
	var masked io.Reader
	var err error
	switch {
	case isLog:
		masked, err = source.maskLog(request.Context(), body)
	case mayBeLogPage:
		resp.Header.Del("Content-Length") // Escaping can change it.
		resp.ContentLength = -1
		masked, err = source.maskLogPage(request.Context(), body)
	default:
		masked = t.mask.Reader("", body, "")
	}
	if err != nil {
		return fmt.Errorf("mask secrets: %w", err)
	}
	resp.Body = readCloser{masked, resp.Body}
	return nil
}

type readCloser struct {
	io.Reader
	io.Closer
}

// maskLog masks a response of /log/, which can have any size.
func (s logSource) maskLog(ctx context.Context, body *bufio.Reader) (io.Reader, error) {
	line, err := body.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	head := string(line)
	var part adminapi.Log
	if err := parseLogRange(head, &part); err != nil {
		return nil, err
	}
	before, after, err := s.margins(ctx, part)
	if err != nil {
		return nil, err
	}
	return io.MultiReader(strings.NewReader(head), s.mask.Reader(before, body, after)), nil
}

// maskLogPage masks a page. If it is Spark's log page, that includes the secrets that its range cuts through.
func (s logSource) maskLogPage(ctx context.Context, body io.Reader) (io.Reader, error) {
	var buffer strings.Builder
	if _, err := io.Copy(&buffer, io.LimitReader(body, maxLogPage+1)); err != nil {
		return nil, err
	}
	if buffer.Len() > maxLogPage {
		return nil, errLargeLogPage
	}
	page := buffer.String()
	if !strings.Contains(page, logPageMark) {
		return s.mask.Reader("", strings.NewReader(page), ""), nil
	}
	part, start, end, err := parseLogPage(page)
	if err != nil {
		return nil, err
	}
	text, err := s.maskPart(ctx, part)
	if err != nil {
		return nil, err
	}
	return strings.NewReader(page[:start] + html.EscapeString(text) + page[end:]), nil
}

// parseLogPage returns the part of a log that Spark's log page shows, and the position of its text in the page.
func parseLogPage(page string) (part adminapi.Log, start, end int, err error) {
	m := logPage.FindStringSubmatchIndex(page)
	if m == nil {
		return part, 0, 0, errNotALog
	}
	head := fmt.Sprintf("%s%s-%s of %s of", logPrefix, page[m[2]:m[3]], page[m[4]:m[5]], page[m[6]:m[7]])
	if err := parseLogRange(head, &part); err != nil {
		return part, 0, 0, err
	}
	start, end = m[8], m[9]
	part.Text = html.UnescapeString(page[start:end])
	return part, start, end, nil
}
