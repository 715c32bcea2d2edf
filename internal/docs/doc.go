// Package docs checks the documentation. Its scripts run the shell blocks of the pages, and its tests compare what
// the pages say with the program.
package docs
