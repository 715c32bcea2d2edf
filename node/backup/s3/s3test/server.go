// Package s3test has an in-memory S3 service with one bucket, for tests. It checks the access key and the hash of each body, but not the
// signature. It requires Content-MD5 for uploads, as Amazon does in a bucket with Object Lock. Each page of a listing has at most two entries.
package s3test

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/node/backup/s3"
)

// The bucket that exists, and the access key that may use it.
const (
	Bucket      = "bucket"
	AccessKeyID = "tester"
)

const pageSize = 2

// Server is the service. It is safe for concurrent use.
type Server struct {
	URL string

	mu         sync.Mutex
	objects    map[string][]byte
	uploads    map[string]*upload // by id
	started    int
	markers    map[string]int // the number of delete markers for each key; nil if versioning is off
	sessions   []time.Time    // when each of the issued credentials expires
	encryption [2]string      // the method and the KMS key that new objects must name
	intercept  func(http.ResponseWriter, *http.Request) bool
}

type upload struct {
	key   string
	parts map[string][]byte // by number and ETag
}

// Start serves on a loopback port until the test ends.
func Start(t testing.TB) *Server {
	s := &Server{objects: map[string][]byte{}, uploads: map[string]*upload{}}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

// Config returns the settings of a client that uses small pieces and repeats requests at once.
func (s *Server) Config() s3.Config {
	c := s3.DefaultConfig()
	c.Bucket, c.Endpoint, c.AccessKeyID, c.SecretAccessKey, c.PieceBytes, c.RetryDelay = Bucket, s.URL, AccessKeyID, "secret", 1024, 0
	return c
}

// Intercept passes each request to f first, which reports whether it has answered. nil ends that.
func (s *Server) Intercept(f func(http.ResponseWriter, *http.Request) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.intercept = f
}

// EnableVersioning turns versioning on: each deletion then adds a delete marker. Listings keep showing the object's folder, as in MinIO and SeaweedFS.
func (s *Server) EnableVersioning() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.markers = map[string]int{}
}

// DemandEncryption acts as a bucket policy that denies new objects unless they name this method and KMS key.
func (s *Server) DemandEncryption(method, kmsKey string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.encryption = [2]string{method, kmsKey}
}

// DeleteMarkers returns, for each key, the number of delete markers.
func (s *Server) DeleteMarkers() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.markers)
}

// Keys returns the keys of all objects, sorted.
func (s *Server) Keys() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.objects))
}

// Uploads returns the keys of the unfinished uploads, sorted.
func (s *Server) Uploads() (keys []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.uploads {
		keys = append(keys, u.key)
	}
	slices.Sort(keys)
	return keys
}

// Refuse answers with an S3 error.
func Refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>refused</Message></Error>", code)
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	digest := md5.Sum(body)
	s.mu.Lock()
	intercept := s.intercept
	s.mu.Unlock()
	bucket, key, _ := strings.Cut(r.URL.Path[1:], "/")
	switch {
	case intercept != nil && intercept(w, r):
	case r.Method == http.MethodPost && bucket == "":
		s.assumeRole(w, r)
	case r.URL.Path == AgentPath:
		s.serveAgent(w, r)
	case !s.admit(w, r):
	case err != nil || r.Header.Get("X-Amz-Content-Sha256") != fmt.Sprintf("%x", sha256.Sum256(body)):
		Refuse(w, http.StatusBadRequest, "XAmzContentSHA256Mismatch")
	case r.Method == http.MethodPut && r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(digest[:]):
		Refuse(w, http.StatusBadRequest, "InvalidRequest")
	case bucket != Bucket:
		Refuse(w, http.StatusNotFound, "NoSuchBucket")
	default:
		s.serve(w, r, key, body)
	}
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request, key string, body []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := r.URL.Query()
	data, exists := s.objects[key]
	const header = "X-Amz-Server-Side-Encryption"
	encryption := [2]string{r.Header.Get(header), r.Header.Get(header + "-Aws-Kms-Key-Id")}
	isNew := r.Method == http.MethodPut && len(q) == 0 || r.Method == http.MethodPost && q.Has("uploads")
	switch {
	case isNew && encryption != s.encryption:
		Refuse(w, http.StatusForbidden, "AccessDenied")
	case !isNew && encryption[0] != "":
		Refuse(w, http.StatusBadRequest, "InvalidArgument")
	case key == "" && q.Has("uploads"):
		s.listUploads(w, q.Get("prefix"), q.Get("upload-id-marker"))
	case key == "":
		s.list(w, q.Get("prefix"), q.Get("continuation-token"))
	case q.Has("uploads"):
		s.started++
		id := fmt.Sprintf("id+%06d", s.started)
		s.uploads[id] = &upload{key: key, parts: map[string][]byte{}}
		fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%s</UploadId></InitiateMultipartUploadResult>", id)
	case q.Has("uploadId"):
		s.continueUpload(w, r, body)
	case r.Method == http.MethodPut:
		s.objects[key] = body
	case r.Method == http.MethodDelete:
		delete(s.objects, key)
		if s.markers != nil {
			s.markers[key]++
			w.Header().Set("X-Amz-Delete-Marker", "true")
			w.Header().Set("X-Amz-Version-Id", fmt.Sprint(s.markers[key]))
		}
	case exists:
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(data))
	default:
		Refuse(w, http.StatusNotFound, "NoSuchKey")
	}
}

func (s *Server) continueUpload(w http.ResponseWriter, r *http.Request, body []byte) {
	id := r.URL.Query().Get("uploadId")
	u := s.uploads[id]
	switch {
	case u == nil:
		Refuse(w, http.StatusNotFound, "NoSuchUpload")
	case r.Method == http.MethodDelete:
		delete(s.uploads, id)
	case r.Method == http.MethodPut:
		tag := fmt.Sprintf(`"%x"`, sha256.Sum256(body))
		u.parts[r.URL.Query().Get("partNumber")+tag] = body
		w.Header().Set("ETag", tag)
	default:
		data, ok := u.join(body)
		if !ok {
			Refuse(w, http.StatusBadRequest, "InvalidPart")
			return
		}
		s.objects[u.key] = data
		delete(s.uploads, id)
		fmt.Fprint(w, "<CompleteMultipartUploadResult/>")
	}
}

// join returns the parts that a request to complete the upload lists.
func (u *upload) join(request []byte) (data []byte, ok bool) {
	var list struct {
		Part []struct{ PartNumber, ETag string }
	}
	if xml.Unmarshal(request, &list) != nil || len(list.Part) == 0 {
		return nil, false
	}
	for _, p := range list.Part {
		part, ok := u.parts[p.PartNumber+p.ETag]
		if !ok {
			return nil, false
		}
		data = append(data, part...)
	}
	return data, true
}

func (s *Server) list(w io.Writer, prefix, after string) {
	names := map[string]bool{}
	for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(s.objects)), maps.Keys(s.markers)) {
		_, exists := s.objects[key]
		if rest, ok := strings.CutPrefix(key, prefix); ok && (exists || strings.Contains(rest, "/")) {
			if name := prefix + strings.SplitAfter(rest, "/")[0]; name > after {
				names[name] = true
			}
		}
	}
	fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated>", len(names) > pageSize)
	for _, name := range slices.Sorted(maps.Keys(names))[:min(len(names), pageSize)] {
		format := "<Contents><Key>%s</Key></Contents>"
		if strings.HasSuffix(name, "/") {
			format = "<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>"
		}
		fmt.Fprintf(w, format, name)
		after = name
	}
	fmt.Fprintf(w, "<NextContinuationToken>%s</NextContinuationToken></ListBucketResult>", after)
}

func (s *Server) listUploads(w io.Writer, prefix, after string) {
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(s.uploads)), func(id string) bool {
		return id <= after || !strings.HasPrefix(s.uploads[id].key, prefix)
	})
	fmt.Fprintf(w, "<ListMultipartUploadsResult><IsTruncated>%t</IsTruncated>", len(ids) > pageSize)
	for _, id := range ids[:min(len(ids), pageSize)] {
		fmt.Fprintf(w, "<Upload><Key>%s</Key><UploadId>%s</UploadId></Upload>", s.uploads[id].key, id)
		after = id
	}
	fmt.Fprintf(w, "<NextUploadIdMarker>%s</NextUploadIdMarker></ListMultipartUploadsResult>", after)
}
