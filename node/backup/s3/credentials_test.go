package s3_test

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/backup/s3"
	"github.com/waystation/waystation/node/backup/s3/s3test"
)

// inMemory is a transport that opens no socket. It records each URL, and lets the test's server
// answer for every host. So these tests can name real addresses, and run on a fake clock.
type inMemory struct {
	*s3test.Server
	tokenFile string
	urls      []string
}

func newInMemory(t *testing.T) *inMemory {
	m := &inMemory{Server: s3test.Start(t), tokenFile: filepath.Join(t.TempDir(), "token")}
	m.writeToken(t, s3test.Token+"\n")
	return m
}

func (m *inMemory) writeToken(t *testing.T, text string) {
	testkit.NoError(t, os.WriteFile(m.tokenFile, []byte(text), 0o600))
}

func (m *inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	m.urls = append(m.urls, r.URL.String())
	r = r.Clone(r.Context())
	if r.Body == nil {
		r.Body = http.NoBody
	}
	if strings.HasPrefix(r.URL.Host, s3test.Bucket+".") {
		r.URL.Path = "/" + s3test.Bucket + r.URL.Path
	}
	r.URL.Path = "/" + strings.TrimPrefix(r.URL.Path, "/")
	w := httptest.NewRecorder()
	m.ServeHTTP(w, r)
	return w.Result(), nil
}

// config builds a Config from variables written as "NAME=value NAME=value", without the prefix AWS_. If a name is repeated, its last value applies.
func (m *inMemory) config(variables string) (s3.Config, error) {
	env := map[string]string{}
	for pair := range strings.SplitSeq(variables, " ") {
		name, value, _ := strings.Cut(pair, "=")
		env["AWS_"+name] = strings.ReplaceAll(value, "$FILE", m.tokenFile)
	}
	cfg := s3.Config{Bucket: s3test.Bucket, PieceBytes: 1024, Transport: m}
	err := cfg.ReadVariables(func(name string) string { return env[name] })
	return cfg, err
}

func (m *inMemory) open(t *testing.T, variables string) *s3.Bucket {
	t.Helper()
	cfg, err := m.config(variables)
	testkit.NoError(t, err)
	return open(t, cfg)
}

func isForCredentials(r *http.Request) bool { return !strings.HasPrefix(r.URL.Path, "/"+s3test.Bucket) }

const (
	keys    = "ACCESS_KEY_ID=" + s3test.AccessKeyID + " SECRET_ACCESS_KEY=secret "
	web     = "WEB_IDENTITY_TOKEN_FILE=$FILE ROLE_ARN=" + s3test.Role + " "
	ecs     = "CONTAINER_CREDENTIALS_RELATIVE_URI=" + s3test.AgentPath + " CONTAINER_AUTHORIZATION_TOKEN=" + s3test.Token + " "
	agentAt = "CONTAINER_AUTHORIZATION_TOKEN_FILE=$FILE CONTAINER_CREDENTIALS_FULL_URI="
	agent   = agentAt + "http://localhost" + s3test.AgentPath + " "
)

func TestVariablesChooseAddressesAndCredentials(t *testing.T) {
	m := newInMemory(t)
	const object = "https://bucket.s3.us-east-1.amazonaws.com/k"
	for _, c := range [][2]string{
		{keys + web + ecs + agent, object},
		{web + ecs + agent, "https://sts.us-east-1.amazonaws.com " + object},
		{ecs + agent, "http://169.254.170.2/v1/credentials " + object},
		{agent + "CONTAINER_AUTHORIZATION_TOKEN=wrong", "http://localhost/v1/credentials " + object},
		{agentAt + "http://169.254.170.23/v1/credentials", "http://169.254.170.23/v1/credentials " + object},
		{agentAt + "http://[fd00:ec2::23]/v1/credentials", "http://[fd00:ec2::23]/v1/credentials " + object},
		{agentAt + "https://agent.test/v1/credentials?a=b", "https://agent.test/v1/credentials?a=b " + object},
		{keys + "DEFAULT_REGION=eu-west-1", "https://bucket.s3.eu-west-1.amazonaws.com/k"},
		{keys + "DEFAULT_REGION=eu-west-1 REGION=eusc-de-east-1", "https://bucket.s3.eusc-de-east-1.amazonaws.eu/k"},
		{web + "DEFAULT_REGION=cn-north-1", "https://sts.cn-north-1.amazonaws.com.cn https://bucket.s3.cn-north-1.amazonaws.com.cn/k"},
		{web + "ENDPOINT_URL=http://all.test", "http://all.test http://all.test/bucket/k"},
		{web + "ENDPOINT_URL=http://all.test ENDPOINT_URL_STS=http://sts.test/ ENDPOINT_URL_S3=http://s3.test", "http://sts.test/ http://s3.test/bucket/k"},
		{keys + "ENDPOINT_URL=http://all.test IGNORE_CONFIGURED_ENDPOINT_URLS=true", object},
	} {
		m.urls = nil
		err := m.open(t, c[0]).Put(t.Context(), "k", nil)
		if got := strings.Join(m.urls, " "); err != nil || got != c[1] {
			t.Errorf("%s: %s, %v", c[0], got, err)
		}
	}
}

func TestBucketInAnotherRegionUsesTheLocalSTS(t *testing.T) {
	m := newInMemory(t)
	for local, want := range map[string]string{"us-west-2": "us-west-2", "": "eu-west-1"} {
		env := map[string]string{"AWS_REGION": local, "AWS_WEB_IDENTITY_TOKEN_FILE": m.tokenFile, "AWS_ROLE_ARN": s3test.Role}
		cfg := s3.Config{Bucket: s3test.Bucket, Region: "eu-west-1", Transport: m}
		testkit.NoError(t, cfg.ReadVariables(func(name string) string { return env[name] }))
		m.urls = nil
		testkit.NoError(t, open(t, cfg).Put(t.Context(), "k", nil))
		if got := strings.Join(m.urls, " "); got != "https://sts."+want+".amazonaws.com https://bucket.s3.eu-west-1.amazonaws.com/k" {
			t.Error(got)
		}
	}
}

func TestWrongVariables(t *testing.T) {
	m := newInMemory(t)
	for variables, want := range map[string]string{
		"PROFILE=p":                                      "Profiles and instance roles are not supported",
		web + "ACCESS_KEY_ID=a":                          "half of a key",
		web + agent + "ROLE_ARN=":                        "needs AWS_ROLE_ARN",
		web + "ENDPOINT_URL_STS=sts.test":                "AWS_ENDPOINT_URL_STS",
		keys + "MAX_ATTEMPTS=many":                       "AWS_MAX_ATTEMPTS",
		agentAt + "http://agent.test/":                   "want an https URL",
		agentAt + "http://localhost@agent.test/":         "want an https URL",
		agentAt + "localhost":                            "want an https URL",
		"CONTAINER_CREDENTIALS_RELATIVE_URI=.agent.test": "begins with /",
		ecs + "CONTAINER_AUTHORIZATION_TOKEN=a\nb":       "want one line",
	} {
		if _, err := m.config(variables); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", variables, err)
		}
	}
}

func TestRefusedCredentialsNameTheCause(t *testing.T) {
	m := newInMemory(t)
	for _, c := range []struct{ variables, token, want string }{
		{web, "hunter2", `STS at sts.us-east-1.amazonaws.com for ` + s3test.Role + `: status 403 AccessDenied ("not trusted")`},
		{agent, "hunter2", `agent at localhost: status 400 ("not trusted`},
		{web, "\n", "want one line"},
		{agent, "hunter2\nhunter2", "want one line"},
		{web + "WEB_IDENTITY_TOKEN_FILE=$FILE.absent", "", "AWS_WEB_IDENTITY_TOKEN_FILE: open"},
	} {
		m.urls = nil
		m.writeToken(t, c.token)
		// The call is Delete, which ignores a missing object. It would wrongly succeed if a missing token file were mistaken for a missing object.
		err := m.open(t, c.variables).Delete(t.Context(), "k")
		if text := fmt.Sprint(err); !strings.Contains(text, c.want) || strings.Contains(text, "hunter2") || errors.Is(err, fs.ErrNotExist) || len(m.urls) > 1 {
			t.Errorf("%+v: %v after %q", c, err, m.urls)
		}
	}
}

func TestCredentialsAreRenewedDuringAnUpload(t *testing.T) {
	for _, variables := range []string{web + "ROLE_SESSION_NAME=nightly", agent} {
		m := newInMemory(t)
		testkit.Bubble(t, func(t *testing.T) {
			token := ""
			m.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
				if sent := r.PostFormValue("RoleSessionName") + r.PostFormValue("WebIdentityToken") + r.Header.Get("Authorization"); isForCredentials(r) &&
					sent != token && sent != "nightly"+token {
					t.Errorf("sent %q, and the file has %q", sent, token)
				}
				return false
			})
			u := m.open(t, variables+" MAX_ATTEMPTS=1").Create(t.Context(), "k")
			for minute := range 300 {
				token = fmt.Sprint(s3test.Token, minute)
				m.writeToken(t, "\ufeff# renewed\r\n"+token+"\r\n")
				_, err := u.Write(make([]byte, 1025))
				testkit.NoError(t, err)
				time.Sleep(time.Minute)
			}
			testkit.NoError(t, u.Commit())
			if n := m.Issued(); n < 5 || n > 12 {
				t.Errorf("%d credentials in five hours", n)
			}
		})
	}
}

func TestCredentialsOutlastAnOutageOfTheirIssuer(t *testing.T) {
	m := newInMemory(t)
	testkit.Bubble(t, func(t *testing.T) {
		b := m.open(t, web)
		testkit.NoError(t, b.Put(t.Context(), "k", nil))
		refused := 0
		m.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if isForCredentials(r) {
				refused++
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			return isForCredentials(r)
		})
		for range 59 {
			time.Sleep(time.Minute)
			testkit.NoError(t, b.Put(t.Context(), "k", nil))
		}
		if refused < 2 || refused > 8 {
			t.Errorf("%d attempts to renew", refused)
		}
		time.Sleep(2 * time.Minute)
		if err := b.Put(t.Context(), "k", nil); !strings.Contains(fmt.Sprint(err), "get credentials from STS") {
			t.Errorf("after the expiry: %v", err)
		}
		m.Intercept(nil)
		testkit.NoError(t, b.Put(t.Context(), "k", nil))
	})
}

func TestTemporaryFailuresOfCredentialsAreRepeated(t *testing.T) {
	m := newInMemory(t)
	m.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		switch len(m.urls) {
		case 1:
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprint(w, "<ErrorResponse><Error><Code>IDPCommunicationError</Code></Error></ErrorResponse>")
		case 3: // the service reports the token as expired before the client's clock does
			s3test.Refuse(w, http.StatusBadRequest, "ExpiredToken")
		default:
			return false
		}
		return true
	})
	if err := m.open(t, web).Put(t.Context(), "k", nil); err != nil || m.Issued() != 2 {
		t.Errorf("%v, with %d credentials", err, m.Issued())
	}
}

func TestPausesFollowRetryAfter(t *testing.T) {
	m := newInMemory(t)
	for header, want := range map[string]time.Duration{"": 3 * time.Second, "soon": 3 * time.Second, "10": 30 * time.Second, "99999999999": 2 * time.Minute} {
		m.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
			w.Header().Set("Retry-After", header)
			s3test.Refuse(w, http.StatusServiceUnavailable, "SlowDown")
			return true
		})
		testkit.Bubble(t, func(t *testing.T) {
			cfg, err := m.config(keys + "MAX_ATTEMPTS=3")
			testkit.NoError(t, err)
			cfg.RetryDelay = time.Second
			start := time.Now()
			if err := open(t, cfg).Put(t.Context(), "k", nil); err == nil || time.Since(start) != want {
				t.Errorf("Retry-After %q: %v after %v", header, err, time.Since(start))
			}
		})
	}
}

// The credentials service returns arbitrary text. No request may then be signed with an empty key, and no error may show the secret.
func FuzzAnswerOfAnIssuer(f *testing.F) {
	for _, answer := range []string{
		"", "null", "<html>", `{"SecretAccessKey":"hunter2"}`, `{"AccessKeyId":"a","SecretAccessKey":"hunter2"}`,
		`{"AccessKeyId":"a","SecretAccessKey":"hunter2","Expiration":"soon"}`,
		"<a><AssumeRoleWithWebIdentityResult><Credentials><SecretAccessKey>hunter2</SecretAccessKey>",
	} {
		f.Add(answer)
	}
	f.Fuzz(func(t *testing.T, answer string) {
		m := newInMemory(t)
		m.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if isForCredentials(r) {
				fmt.Fprint(w, answer)
			} else if strings.Contains(r.Header.Get("Authorization"), " Credential=/2") {
				t.Error("signed without a key")
			}
			return true
		})
		for _, variables := range []string{web, agent} {
			if err := m.open(t, variables).Put(t.Context(), "k", nil); strings.Contains(fmt.Sprint(err), "hunter2") {
				t.Error(err)
			}
		}
	})
}
