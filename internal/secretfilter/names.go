// Package secretfilter recognises files that hold secrets, by their names and by their contents. The hooks of Git and of coding agents
// withhold such files.
package secretfilter

import (
	"errors"
	"path"
	"path/filepath"
	"strings"
)

// privateNames are the files and folders that usually hold secrets.
var privateNames = []string{
	".env", ".env[._\\-]*", "*.env", ".envrc*", ".dev.vars*", ".git", "settings.local.json", "local.settings.json",
	"[._]netrc", ".npmrc", ".pypirc", ".git-credentials", ".pgpass", ".my.cnf", ".htpasswd", ".s3cfg", ".dockercfg", ".vault[_\\-]*",
	"*.pem", "*.key", "*.p8", "*.p12", "*.pfx", "*.ppk", "*.jks", "*.keystore", "id_rsa*", "id_dsa*", "id_ecdsa*", "id_ed25519*",
	"*.tfvars", "*.tfvars.json", "*.tfstate", "*.tfstate.*", "kubeconfig", "*.kubeconfig", "client_secret*.json",
	"credentials", "*credentials.json", "credentials.*ml", ".secrets", "secret.*ml", "*secrets.*ml", "secrets.json", "secrets.properties",
}

// privateFolders are folders whose files are private, even if the whole project is inside such a folder.
var privateFolders = []string{".ssh", ".aws", ".gnupg", ".kube"}

// HasPrivateName reports whether one of the paths, which start at a project's top, usually holds secrets.
func HasPrivateName(paths ...string) bool {
	return Matches(privateNames, paths...) || InPrivateFolder(paths...)
}

// InPrivateFolder reports whether one of the paths leads through a folder such as .ssh.
func InPrivateFolder(paths ...string) bool { return Matches(privateFolders, paths...) }

// CheckPattern returns an error if a user's pattern cannot be used with Matches.
func CheckPattern(pattern string) error {
	_, err := path.Match(pattern, "")
	// Reject a pattern that can never match. Otherwise a mistake in --omit would go unnoticed, and the private files would be sent.
	outside := !filepath.IsLocal(pattern) || path.Clean(pattern) == "." || strings.HasPrefix(pattern, "~/")
	otherSyntax := strings.Contains(pattern, "**") || strings.Contains(pattern, ",")
	if err != nil || outside || otherSyntax {
		return errors.New("want one name such as '*.secret', which matches in every folder, or one path from the top of the Git repository such as config/prod")
	}
	return nil
}

// Matches reports whether any pattern matches one of the files or one of their parent folders. A pattern may match
// either the base name or the whole path. Matching is case-insensitive, because some file systems are case-insensitive too.
func Matches(patterns []string, files ...string) bool {
	for _, file := range files {
		for name := strings.ToLower(file); name != path.Dir(name); name = path.Dir(name) {
			for _, pattern := range patterns {
				pattern = path.Clean(strings.ToLower(pattern))
				byPath, _ := path.Match(pattern, name) // CheckPattern reports malformed patterns
				byName, _ := path.Match(pattern, path.Base(name))
				if byPath || byName {
					return true
				}
			}
		}
	}
	return false
}
