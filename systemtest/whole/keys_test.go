package whole

import (
	"net/http"
	"slices"
	"time"

	"github.com/waystation/waystation/internal/protocol/apikey"
)

// changeKeys creates, revokes, rotates and declares two keys. A declaration often has an earlier secret of either key, as an
// outdated file would. A key's newest secret must work, and a secret that has ended must never work again.
func changeKeys(e *script) {
	if e.w.account.key == "" {
		return
	}
	const overlap = 2 * time.Second
	rng, began := e.w.rng, time.Now()
	var secrets []string
	current := map[string]string{} // by key
	ends := map[string]time.Time{} // by secret, if it was replaced or revoked
	rotated := map[string]bool{}   // a declaration may return to a secret during its overlap, unless `key rotate` has replaced it
	for range 16 {                 // a key remembers 16 secrets
		name, action := pick(rng, "k", "k", "l"), pick(rng, "create", "revoke", "rotate", "put", "put", "put")
		var got struct{ Secret string }
		var body any
		method, path, allow := "POST", "/v1/keys/"+name+"/"+action, []string{"publish"}
		lasts, asked, mustSucceed := pick(rng, 0, overlap), time.Now(), current[name] != ""
		switch action {
		case "create":
			path, body, mustSucceed = "/v1/keys", map[string]any{"name": name, "allow": allow}, !mustSucceed
		case "revoke":
			method, path, lasts = "DELETE", "/v1/keys/"+name, 0
		case "rotate":
			body = map[string]any{"overlap": lasts.String()}
		default:
			if got.Secret, mustSucceed = apikey.New(), len(secrets) == 0 || chance(rng, 4); !mustSucceed {
				got.Secret = pick(rng, secrets...)
			}
			body = map[string]any{"allow": allow, "secret": got.Secret, "overlap": lasts.String()}
		}
		status := e.do(method, path, body, &got, http.StatusAccepted, http.StatusBadRequest, http.StatusNotFound)
		e.requireIfCalm(began, status/100 == 2 || !mustSucceed, "%s %s: status %d", action, name, status)
		if old := current[name]; status/100 == 2 && got.Secret != old {
			if got.Secret != "" && !slices.Contains(secrets, got.Secret) {
				secrets = append(secrets, got.Secret)
			}
			e.note("%s %s: secret %d, overlap %v", action, name, slices.Index(secrets, got.Secret), lasts)
			end, replaced := ends[got.Secret]
			e.require(!replaced || end.After(asked) && !rotated[got.Secret], "a secret that was revoked or rotated is accepted again")
			if delete(ends, got.Secret); old != "" {
				ends[old], rotated[old] = time.Now().Add(lasts), action != "put"
			}
			current[name] = got.Secret
		}
		sleep(pick(rng, time.Millisecond, overlap))
		for i, secret := range secrets {
			if end, replaced := ends[secret]; !end.After(time.Now()) && chance(rng, 3) {
				works := e.worksWith(secret)
				e.requireIfCalm(began, works != replaced, "secret %d works: %v", i, works)
			}
		}
	}
}

// worksWith reports whether a secret admits a packet.
func (e *script) worksWith(secret string) bool {
	defer func(w *jsonClient) { e.w = w }(e.w)
	e.w = e.w.as(account{e.w.account.namespace, secret})
	return e.doRaw("POST", "/v1/repos/r/packets", []byte("x"), nil, &struct{}{}, http.StatusUnauthorized) == http.StatusOK
}
