// Package check renders the chart in deploy/helm with Helm's own library, and decodes the result strictly into the
// types of Kubernetes, cert-manager and the Prometheus operator. Its tests hold the chart to its rules.
package check

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	"k8s.io/apimachinery/pkg/runtime"
)

// Options are the arguments of `helm install` or `helm upgrade`.
type Options struct {
	Chart     string   // the chart's folder; default: ../helm
	Name      string   // of the release; default: waystation
	Namespace string   // default: queue
	Files     []string // files of values, in the chart's folder
	Values    string   // YAML that overrides Files
	Upgrade   bool
	// Kubernetes is the version of the API server. The default is 1.34.0.
	Kubernetes string
	// Present are the objects that the templates find with lookup. Each needs its kind and name.
	Present []runtime.Object
}

// Release is a rendered chart.
type Release struct {
	Objects []runtime.Object // including hooks, in the order of the templates' names
	Notes   string
}

// Render checks the values against the chart's schema, renders the chart, and decodes all objects.
func Render(o Options) (*Release, error) {
	o.Chart = cmp.Or(o.Chart, filepath.Join("..", "helm"))
	chart, err := loader.LoadDir(o.Chart)
	if err != nil {
		return nil, fmt.Errorf("load chart: %w", err)
	}
	given, err := o.values()
	if err != nil {
		return nil, fmt.Errorf("read values: %w", err)
	}
	capabilities := common.DefaultCapabilities.Copy()
	capabilities.KubeVersion.Version = "v" + cmp.Or(o.Kubernetes, "1.34.0")
	values, err := util.ToRenderValues(chart, given, common.ReleaseOptions{
		Name: cmp.Or(o.Name, "waystation"), Namespace: cmp.Or(o.Namespace, "queue"),
		Revision: 1, IsInstall: !o.Upgrade, IsUpgrade: o.Upgrade,
	}, capabilities)
	if err != nil {
		return nil, fmt.Errorf("check values: %w", err)
	}
	files, err := engine.RenderWithClientProvider(chart, values, presentObjects{objects: o.Present})
	if err != nil {
		return nil, fmt.Errorf("render chart: %w", err)
	}
	return decodeRelease(files)
}

// values merges Files and Values.
func (o *Options) values() (map[string]any, error) {
	var texts []string
	for _, name := range o.Files {
		text, err := os.ReadFile(filepath.Join(o.Chart, name))
		if err != nil {
			return nil, err
		}
		texts = append(texts, string(text))
	}
	all := map[string]any{}
	for _, text := range append(texts, o.Values) {
		values, err := loader.LoadValues(strings.NewReader(text))
		if err != nil {
			return nil, err
		}
		all = loader.MergeMaps(all, values)
	}
	return all, nil
}

func decodeRelease(files map[string]string) (*Release, error) {
	r := &Release{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if path.Base(name) == "NOTES.txt" {
			r.Notes = files[name]
			continue
		}
		objects, err := Decode(files[name])
		if err != nil {
			return nil, fmt.Errorf("decode %s: %w", name, err)
		}
		r.Objects = append(r.Objects, objects...)
	}
	return r, nil
}

// All returns the release's objects of one type, such as *corev1.Service.
func All[T runtime.Object](r *Release) (list []T) {
	for _, o := range r.Objects {
		if typed, ok := o.(T); ok {
			list = append(list, typed)
		}
	}
	return list
}
