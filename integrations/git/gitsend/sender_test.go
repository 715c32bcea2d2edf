//go:build unix

package gitsend_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/integrations/git/gitsend"
	"github.com/waystation/waystation/internal/testkit"
)

func TestEveryKindOfChangeCanBeReplayed(t *testing.T) {
	for _, variant := range [][2]string{{"diff", "sha1"}, {"bundle", "sha1"}, {"diff", "sha256"}, {"bundle", "sha256"}} {
		t.Run(variant[0]+"-"+variant[1], func(t *testing.T) {
			s := newSandbox(t)
			s.sh("export GIT_DEFAULT_HASH=" + variant[1] + "; git init -q --bare server; git init -q work; echo '* diff=upper' > server/info/attributes")
			s.install("server", func(s *gitsend.Settings) { s.Format = variant[0] })
			s.sh(`cd work; push() { git push -qf ../server "$@"; }; all() { git add -A; git commit -qm $1; push main; }
				printf 'a\n\nb\nc \nd\ne\nf\n' > text; printf 'x\r\ny\r\n' > crlf; printf '\0\1\2' > binary; ln -s text link; : > empty
				echo 1 > 'größe 日本語"'; echo 1 > ./-dash; all root
				printf 'a\n\nb\nc \nnew\nd\ne\nf' > text; printf 'x\r\nz\r\n' > crlf; printf '\0\3' > binary; chmod +x empty
				rm link; echo file > link; rm ./-dash; mkdir ./-dash; mv gr* ./-dash; all odd
				git commit -q --allow-empty -m empty; push main
				git update-index --add --cacheinfo 160000,$(git rev-parse HEAD),module; mkdir module; git commit -q --allow-empty -m module; push main
				git checkout -qb тема HEAD~2; commit side; push тема
				git checkout -q main; git merge -q -m merge тема; push main
				git tag light; git tag -am annotated v1 HEAD~1; git tag blob $(git rev-parse HEAD:text); push --tags
				git -C ../server replace $(git rev-parse HEAD) $(git rev-parse HEAD~2)
				git reset -q --hard HEAD~3; commit forced; push main
				push :тема; push main:refs/heads/тема/below
				git checkout -q --orphan pages; git rm -qrf .; commit orphan; push pages`)
			packets := s.packets("server")
			testkit.Equal(t, "packets", story(packets),
				"main:root main:odd main:empty main:module тема:side main:merge blob: light:merge v1:annotated main:forced тема: тема/below:forced pages:orphan")
			s.replay("server")
			testkit.Equal(t, "base of a new branch", packets[4].Metadata["base"], packets[1].Metadata["new"])
			testkit.Equal(t, "base of an unrelated branch", packets[12].Metadata["base"], "")
			testkit.Prints(t, "metadata", variant[0]+" none Ada Lovelace <ada@example.com>", packets[1].Metadata["format"], packets[6].Metadata["format"], packets[8].Metadata["author"])
		})
	}
}

func TestForcedBackAndForthIsThreePackets(t *testing.T) {
	s := newServer(t)
	s.sh("cd work; commit a; commit b; for to in HEAD~ HEAD HEAD~ HEAD; do git push -qf origin $to:refs/heads/main; done")
	testkit.Equal(t, "packets", story(s.packets("server")), "main:a main:b main:a main:b")
	s.replay("server")
}

func TestWorkingCopySendsEveryUpdate(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work; git init -q other; cd other; commit theirs")
	s.install("work")
	s.sh(`cd work; commit a; git commit -q --amend -m amended
		git checkout -qb topic; commit b; commit c; git checkout -q main; commit d
		git rebase -q main topic; git checkout -q main; git merge -q topic; git branch -qd topic
		git tag v1; git pack-refs --all; git reset -q --hard HEAD~; echo x >> a; git stash -q
		git checkout -q --detach; commit detached; git checkout -q main
		git worktree add -q ../linked; (cd ../linked; commit e)
		git fetch -q ../other main:refs/remotes/other/main
		git branch -m linked renamed; commit f
		cd ../other; git push -q ../work main:refs/heads/pushed`)
	testkit.Equal(t, "packets", story(s.packets("work")), "main:a main:amended topic:amended topic:b topic:c main:d topic:c main:c topic: v1:c main:b "+
		"linked:b linked:e linked: main:f renamed:e pushed:theirs")
	s.replay("work")
}

func TestBranchThatStillExistsIsNotSentAsDeleted(t *testing.T) {
	for name, c := range map[string]struct{ script, want string }{
		"renamed to itself":    {"git branch -M main; commit b", "main:b"},
		"renamed over another": {"git checkout -q topic; git branch -M main; commit b", "topic: main:b"},
		"damaged":              {"cp .git/refs/heads/topic ..; : > .git/refs/heads/topic; commit b; cp ../topic .git/refs/heads; commit c", "main:b main:c"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSandbox(t)
			s.sh("git init -q work")
			s.install("work")
			s.sh("cd work; commit a; git branch topic; " + c.script)
			testkit.Equal(t, "packets", story(s.packets("work")), "main:a topic:a "+c.want)
			s.replay("work")
		})
	}
}

func TestSyncSendsDeletionsAfterAnInterruptedRename(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work")
	s.install("work")
	s.sh("cd work; commit a; git branch topic; touch .git/logs/refs/.tmp-renamed-log; git branch -qd topic")
	r, settings := s.open("work")
	sender := r.NewSender(settings, storeIn(r), func(string) {})
	defer sender.Close()
	testkit.Must(sender.Sync(t.Context(), nil))
	s.replay("work")
}

func TestLostLedgerAsksForABackfill(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work")
	s.install("work")
	s.contains(s.sh("cd work; commit a; rm -r .git/waystation; commit b"), "`waystation git backfill`")
	s.contains(s.install("work"), "the record of sent updates was lost")
}

func TestHooksOfConcurrentPushesMayRunInAnyOrder(t *testing.T) {
	for _, order := range []string{"1 2 3", "1 3 2", "2 1 3", "3 2 1"} {
		t.Run(order, func(t *testing.T) {
			s := newServer(t)
			s.sh(`cd work; commit 0; git push -q origin main; commit 1; commit 2; commit 3; cd ../server
				git -c core.hooksPath=/dev/null fetch -q ../work main:main
				for n in ` + order + `; do echo $(git rev-parse main~$((4-n)) main~$((3-n))) refs/heads/main | hooks/post-receive; done`)
			want := "main:0 main:1 main:2 main:3"
			if order[0] == '3' { // the third push's hook runs first, and its input does not include commit 1
				want = "main:0 main:2 main:3"
			}
			testkit.Equal(t, "packets", story(s.packets("server")), want)
			s.replay("server")
		})
	}
}

func TestConcurrentPushes(t *testing.T) {
	s := newServer(t)
	s.sh("cd work; commit a; commit b; for n in 1 2 3 4 5 6; do (git push -q ../server HEAD~:refs/heads/$n; git push -q ../server HEAD:refs/heads/$n) & done; wait")
	testkit.Equal(t, "packets", len(s.packets("server")), 12)
	s.replay("server")
}

func TestMissedUpdatesAreSentWithTheNext(t *testing.T) {
	s := newServer(t)
	s.contains(s.sh("cd work; touch ../server/full; commit a; git push -q origin main; commit b; git push -q origin main"), "remote: waystation: ")
	s.contains(s.sh("cd work; rm ../server/full; mv ../program ../away; commit c; git tag v1; PATH=$(git --exec-path) git push -q origin main v1"), "is gone")
	testkit.Equal(t, "packets", story(s.packets("server")), "")
	s.sh("cd work; mv ../away ../program; printf 'update 9 refs/hea' >> ../server/waystation/ledger; commit d; git push -q origin main")
	testkit.Equal(t, "packets", story(s.packets("server")), "main:a main:b main:c main:d v1:c")
	s.replay("server")
}

// The input of post-receive names neither the other side of a symbolic ref, nor an update that was missed earlier.
func TestPushAmongManyRefsSendsEveryMovedRef(t *testing.T) {
	s := newSandbox(t)
	s.sh(`git init -q work; cd work; commit a; for n in $(seq 200); do echo "create refs/tags/old$n HEAD"; done | git update-ref --stdin
		git clone -q --bare . ../server; git -C ../server symbolic-ref refs/heads/alias refs/heads/main`)
	s.install("server")
	s.sh(`cd work; commit b; git push -q ../server main:alias
		git -C ../server -c core.hooksPath=/dev/null tag missed; commit c; git push -q ../server main`)
	testkit.Equal(t, "packets", story(s.packets("server")), "main:b alias:b main:c alias:c missed:b")
}

func TestInterruptedPushIsSent(t *testing.T) {
	for name, c := range map[string]struct{ script, starts string }{
		"not interrupted":    {":", "1"},
		"client disconnects": {`echo 'while kill -KILL $CLIENT 2>/dev/null; do :; done' | script server/hooks/pre-receive`, "1"},
		"program is killed":  {`mv program real; echo 'echo >> "$STARTS"; mv ../real ../program; kill -PIPE $$' | script program`, "2"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t)
			s.sh(c.script)
			// Every process of the push inherits descriptor 3, so cat waits for those in the background too.
			starts := s.starts(`commit a; git tag v1; { sh -c 'CLIENT=$$ exec git push -q origin main v1' || :; } 3>&1 | cat`)
			testkit.Equal(t, "packets", story(s.packets("server")), "main:a v1:a")
			testkit.Equal(t, "starts", starts, c.starts)
		})
	}
}

func TestPacketThatIsStoredTwiceKeepsItsID(t *testing.T) {
	s := newServer(t)
	s.sh("cd work; commit a; git -C ../server -c core.hooksPath=/dev/null fetch -q ../work main:main")
	r, settings := s.open("server")
	var lost client.Packet
	sender := r.NewSender(settings, func(p client.Packet) error { lost = p; return errors.New("killed") }, nil)
	defer sender.Close()
	sender.Send(t.Context(), nil)
	s.sh("cd work; commit b; git push -q origin main")
	testkit.Equal(t, "id", s.packets("server")[0].PacketID, lost.PacketID)
	testkit.Equal(t, "the first wins, because the diff may differ", s.packets("server")[0].FirstWins, true)
	s.replay("server")
}

func TestManyTagsAtOnce(t *testing.T) {
	s := newServer(t)
	s.sh(`cd work; commit a; commit b; git push -q origin main
		for n in $(seq 200); do echo "create refs/tags/v$n HEAD"; done | git update-ref --stdin; git push -q origin --tags
		git push -q origin :v1; commit c; git push -q origin main HEAD~2:refs/heads/early`)
	packets := s.packets("server")
	testkit.Equal(t, "the last packets", story(packets[201:]), "v1: main:c early:a")
	testkit.Equal(t, "content of a tag", len(packets[200].Content), 0)
	testkit.Equal(t, "base of a branch that starts inside a push", packets[203].Metadata["base"], packets[202].Metadata["new"])
	testkit.Equal(t, "old", packets[202].Metadata["old"], packets[0].Metadata["new"])
}

func TestLargeChangeSaysWhereToFetchIt(t *testing.T) {
	for _, format := range []string{"diff", "bundle"} {
		t.Run(format, func(t *testing.T) {
			s := newServer(t, func(s *gitsend.Settings) {
				s.Format, s.MaxBytes, s.URL = format, 1000, "https://ada:secret@git.example.com/api.git?token=secret"
			})
			s.sh("cd work; seq 100000 > large; commit a; git push -q origin main; commit b; git push -q origin main")
			for i, want := range []string{"true none https://git.example.com/api.git true", format + " https://git.example.com/api.git false"} {
				p := s.packets("server")[i]
				testkit.Prints(t, "packet", want, p.Metadata["too_large"], p.Metadata["format"], p.Metadata["url"], len(p.Content) == 0)
			}
		})
	}
}

func TestUnpushedCommitOnALargeUpstreamChangeHasContent(t *testing.T) {
	for _, how := range []string{"--rebase", "--no-rebase --no-edit"} {
		t.Run(how, func(t *testing.T) {
			s := newSandbox(t)
			s.sh("git init -q origin; cd origin; commit a; git clone -q . ../work; seq 100000 > large; commit b")
			s.install("work", func(s *gitsend.Settings) { s.MaxBytes = 1000 })
			upstream := strings.TrimSpace(s.sh("cd work; commit c; git pull -q " + how + " >/dev/null 2>&1; git rev-parse origin/main"))
			list := s.packets("work")
			last := list[len(list)-1].Metadata
			testkit.Equal(t, how, []string{last["format"], last["base"], last["too_large"]}, []string{"diff", upstream, ""})
		})
	}
}

func TestTextThatIsNotUTF8(t *testing.T) {
	s := newServer(t)
	s.sh(`cd work; odd=$(printf 'a\377'); blob=$(echo x | git hash-object -w --stdin); tree=$(printf '100644 blob %s\t%s\n' $blob $odd | git mktree)
		who="$odd <a@b> 1 +0000"; id=$(printf 'tree %s\nauthor %s\ncommitter %s\n\n%s\n' $tree "$who" "$who" "$(seq -s é 9000)" | git hash-object -w -t commit --stdin)
		git push -q ../server $id:refs/heads/$odd 2>/dev/null || git push -q ../server $id:refs/heads/ascii`) // macOS refuses the first branch name
	m := s.packets("server")[0].Metadata
	testkit.Prints(t, "metadata", `a\xff <a@b> true`, m["author"], len(m["subject"]) <= 256)
	s.replay("server")
}

func TestMissingObjectHoldsNothingUp(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work")
	s.install("work")
	s.contains(s.sh(`cd work; touch .git/full; commit a; rm .git/full .git/objects/$(git rev-parse HEAD:a | sed 's|..|&/|'); git tag v1`), "has no content")
	testkit.Equal(t, "packets", story(s.packets("work")), "main:a v1:a")
}

func TestNewBranchStartsAtTheHistoryBeforeTheInstallation(t *testing.T) {
	s := newSandbox(t)
	s.sh("git init -q work; cd work; commit a; commit b; git branch ignored; git tag v1")
	s.install("work", func(s *gitsend.Settings) { s.Refs = "refs/heads/main,refs/heads/topic/" })
	s.sh("cd work; git branch -qD ignored; git branch topic/one HEAD~; git checkout -q --detach HEAD~; commit c; git branch topic/two")
	s.install("work", func(s *gitsend.Settings) { s.Refs = "refs/heads,refs/tags" })
	s.sh("cd work; git checkout -q main; commit d")
	packets, ids := s.packets("work"), strings.Fields(s.sh("git -C work rev-parse main~2 main~1"))
	testkit.Equal(t, "packets", story(packets), "topic/one:a topic/two:c main:d")
	testkit.Prints(t, "bases", fmt.Sprint(ids[0], " ", ids[0], " ", ids[1]), packets[0].Metadata["base"], packets[1].Metadata["base"], packets[2].Metadata["old"])
}

func TestWithoutSecrets(t *testing.T) {
	for url, want := range map[string]string{
		"https://token@host/a.git": "https://host/a.git", "https://u:p/w@d@host:8443/a?t=1#f": "https://host:8443/a",
		"ssh://git:p@host/a": "ssh://git@host/a", "git@host:a.git": "git@host:a.git", "git:p@host:a.git": "git@host:a.git",
		"/srv/a@b?.git": "/srv/a@b?.git", "file:///srv/a@b": "file:///srv/a@b", "": "",
	} {
		testkit.Equal(t, url, gitsend.WithoutSecrets(url), want)
	}
}

// With a damaged ledger, the hook must either report an error or send the update. It must not panic.
func TestDamagedLedger(t *testing.T) {
	s := newServer(t)
	s.sh("cd work; commit a; git push -q origin main; touch ../server/full; commit b; git tag v1; git push -q origin main v1 2>&1")
	r, settings := s.open("server")
	whole, random := s.sh("cat server/waystation/ledger")+"\n", rand.New(rand.NewPCG(1, 2))
	for range 30 {
		at := random.IntN(len(whole))
		writeFile(t, r.StateDir()+"/ledger", whole[:at]+[]string{"", " ", "\n", "\x00", "-"}[random.IntN(5)]+whole[min(at+random.IntN(50), len(whole)):])
		sender := r.NewSender(settings, func(client.Packet) error { return nil }, func(string) {})
		if _, err := sender.Send(t.Context(), nil); err != nil {
			s.contains(err.Error(), "install again")
		}
		sender.Close()
	}
}

// A restored repository must use new packet ids, because the node drops a packet with a repeated id as a duplicate.
func TestARestoredRepositoryRepeatsNoID(t *testing.T) {
	s := newServer(t)
	s.sh("cp -R server restored; cd work; commit a; git push -q origin main; git push -q ../restored main")
	testkit.Equal(t, "the ids are equal", s.packets("server")[0].PacketID == s.packets("restored")[0].PacketID, false)
}
