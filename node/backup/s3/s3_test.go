package s3_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/backup/s3"
	"github.com/waystation/waystation/node/backup/s3/s3test"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func open(t *testing.T, cfg s3.Config) *s3.Bucket {
	t.Helper()
	b, err := s3.New(cfg)
	testkit.NoError(t, err)
	t.Cleanup(b.Close)
	return b
}

func upload(ctx context.Context, b *s3.Bucket, key string, data []byte) error {
	u := b.Create(ctx, key)
	for piece := range slices.Chunk(data, 700) {
		if _, err := u.Write(piece); err != nil {
			return errors.Join(err, u.Abort())
		}
	}
	return u.Commit()
}

func download(ctx context.Context, b *s3.Bucket, key string) ([]byte, error) {
	r, err := b.Open(ctx, key)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

func roundTrip(t *testing.T, b *s3.Bucket, size int) {
	t.Helper()
	key, data := fmt.Sprint("a b+c/ü=%?#", size), make([]byte, size)
	_, _ = rand.Read(data)
	testkit.NoError(t, upload(t.Context(), b, key, data))
	if got, err := download(t.Context(), b, key); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%d bytes: read %d, %v", size, len(got), err)
	}
}

func TestObjectsTravelInPieces(t *testing.T) {
	s := s3test.Start(t)
	s.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut && r.ContentLength > 1024 || r.Method == http.MethodGet && r.Header.Get("Range") == "" {
			t.Errorf("%s %s is not limited to a piece", r.Method, r.URL)
		}
		return false
	})
	for _, size := range []int{0, 1, 1024, 1025, 2048, 5000} {
		roundTrip(t, open(t, s.Config()), size)
	}
	if keys := s.Keys(); keys[0] != "a b+c/ü=%?#0" || len(s.Uploads()) > 0 {
		t.Errorf("objects %q, unfinished uploads %q", keys, s.Uploads())
	}
}

func TestOnlyNewObjectsAskForEncryption(t *testing.T) {
	s := s3test.Start(t)
	s.DemandEncryption("aws:kms", "key")
	cfg := s.Config()
	for _, size := range []int{1, 5000} {
		cfg.Encryption, cfg.KMSKeyID = "", ""
		if err := upload(t.Context(), open(t, cfg), "k", make([]byte, size)); !strings.Contains(fmt.Sprint(err), "demands encryption") {
			t.Errorf("%d bytes without encryption: %v", size, err)
		}
		cfg.Encryption, cfg.KMSKeyID = "aws:kms", "key"
		roundTrip(t, open(t, cfg), size)
	}
}

// Every request fails once: with a status, a broken connection, or an error behind the status 200.
func TestTemporaryFailuresAreRepeated(t *testing.T) {
	s := s3test.Start(t)
	var seen sync.Map
	s.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if _, again := seen.LoadOrStore(r.Method+r.URL.String()+r.Header.Get("Range"), true); again {
			return false
		}
		switch r.Method {
		case http.MethodPost:
			s3test.Refuse(w, http.StatusOK, "InternalError")
		case http.MethodGet:
			w.Header().Set("Content-Length", "1024")
			fmt.Fprint(w, "cut short")
		default:
			s3test.Refuse(w, http.StatusServiceUnavailable, "SlowDown")
		}
		return true
	})
	roundTrip(t, open(t, s.Config()), 3000)
}

func TestRefusals(t *testing.T) {
	s := s3test.Start(t)
	for _, c := range []struct {
		status   int
		code     string
		attempts int32
		says     string
	}{
		{http.StatusForbidden, "AccessDenied", 1, "check the credentials"},
		{http.StatusNotFound, "NoSuchBucket", 1, "create the bucket"},
		{http.StatusNotFound, "NoSuchKey", 1, "s3://bucket/k"},
		{http.StatusNotFound, "", 1, "status 404"},
		{http.StatusTemporaryRedirect, "", 1, `region, "eu-west-1"`},
		{http.StatusForbidden, "InvalidObjectState", 1, "archive class"},
		{http.StatusBadRequest, "ExpiredToken", 1, "AWS_SESSION_TOKEN"},
		{http.StatusBadRequest, "Throttling", 6, "Throttling"},
		{http.StatusConflict, "OperationAborted", 6, "OperationAborted"},
		{http.StatusRequestTimeout, "", 6, "status 408"},
		{http.StatusBadGateway, "", 6, "status 502"},
	} {
		var attempts atomic.Int32
		s.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
			attempts.Add(1)
			w.Header().Set("Location", s.URL+"/elsewhere")
			w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
			s3test.Refuse(w, c.status, c.code)
			return true
		})
		_, err := download(t.Context(), open(t, s.Config()), "k")
		if !strings.Contains(fmt.Sprint(err), c.says) || attempts.Load() != c.attempts || errors.Is(err, fs.ErrNotExist) != (c.code == "NoSuchKey") {
			t.Errorf("%+v: %d attempts, %v", c, attempts.Load(), err)
		}
	}
}

func TestWrongAnswersAreNotTakenForData(t *testing.T) {
	s := s3test.Start(t)
	b := open(t, s.Config())
	for contentRange, want := range map[string]string{"bytes 0-3/9": "bytes from 4", "bytes 2-5/9": "bytes from 0"} {
		s.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
			w.Header().Set("Content-Range", contentRange)
			fmt.Fprint(w, "<a/>")
			return true
		})
		if _, err := download(t.Context(), b, "k"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", contentRange, err)
		}
	}
	if _, _, err := b.List(t.Context(), ""); !strings.Contains(fmt.Sprint(err), "not from an S3 service") {
		t.Errorf("list: %v", err)
	}
}

func TestFailedUploadLeavesNothing(t *testing.T) {
	s := s3test.Start(t)
	b := open(t, s.Config())
	for _, failing := range []string{"partNumber=2&", "?uploadId="} {
		ctx, cancel := context.WithCancel(t.Context())
		s.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			fails := r.Method != http.MethodDelete && strings.Contains(r.URL.String(), failing)
			if fails {
				cancel()
				s3test.Refuse(w, http.StatusBadRequest, "EntityTooLarge")
			}
			return fails
		})
		if err := upload(ctx, b, "k", make([]byte, 3000)); err == nil || len(s.Keys())+len(s.Uploads()) > 0 {
			t.Errorf("%s fails: %v, objects %q, uploads %q", failing, err, s.Keys(), s.Uploads())
		}
		cancel()
	}
}

func TestListsFollowAllPages(t *testing.T) {
	s := s3test.Start(t)
	b := open(t, s.Config())
	for _, key := range []string{"p/1", "p/2", "p/a/x", "p/a/y", "p/b/x", "p/c/x", "pq/x"} {
		_, err := b.Create(t.Context(), key).Write(make([]byte, 2000))
		testkit.NoError(t, errors.Join(err, b.Put(t.Context(), key, nil)))
	}
	objects, folders, err := b.List(t.Context(), "p/")
	if got := fmt.Sprint(objects, folders, err); got != "[1 2] [a b c] <nil>" {
		t.Error(got)
	}
	testkit.NoError(t, b.AbortUploads(t.Context(), "p/", func(key string) bool { return key != "p/2" }))
	if got := fmt.Sprint(s.Uploads()); got != "[p/2 pq/x]" {
		t.Error(got)
	}
}

func TestCertificateIsVerified(t *testing.T) {
	s := s3test.Start(t)
	secure := httptest.NewUnstartedServer(s)
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	cfg := s.Config()
	cfg.Endpoint, cfg.RootCAs = secure.URL, x509.NewCertPool()
	if err := open(t, cfg).Put(t.Context(), "k", nil); !strings.Contains(fmt.Sprint(err), "certificate") {
		t.Errorf("an unknown CA: %v", err)
	}
	cfg.RootCAs.AddCert(secure.Certificate())
	testkit.NoError(t, open(t, cfg).Put(t.Context(), "k", nil))
}
