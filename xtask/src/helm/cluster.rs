//! The control plane of a Kubernetes cluster, on the loopback interface. There are machines in three zones, but only on
//! paper: [`super::pod`] does the work of the kubelet.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use interlock_testkit::json;
use interlock_testkit::ports::free_port;
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use interlock_testkit::wait::{Seen, wait_until};
use serde_json::{Value, json};

use crate::Outcome;

/// A condition that takes this long never becomes true.
pub(super) const DEADLINE: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(300);
const ZONES: [&str; 3] = ["a", "b", "c"];
/// Guard nodes and signers of all trials need a disk in each zone.
const DISKS_PER_ZONE: usize = 16;
/// What reacts to our objects. The others would only find that no machine answers.
const CONTROLLERS: &str = "statefulset-controller,persistentvolume-binder-controller,disruption-controller,\
                           endpointslice-controller,garbage-collector-controller";
/// Kinds of the Prometheus operator. The API server only needs their names.
const MONITORS: [(&str, &str); 2] =
    [("servicemonitors", "ServiceMonitor"), ("prometheusrules", "PrometheusRule")];

/// Dropping it ends all its processes.
pub(super) struct Cluster {
    programs: PathBuf,
    config: PathBuf,
    processes: Vec<Process>,
}

impl Cluster {
    /// `interlock` creates the key for service accounts.
    pub(super) fn start(programs: &Path, interlock: &Path, home: &Path) -> Outcome<Self> {
        std::fs::create_dir_all(home)?;
        run_to_end(Command::new(interlock).args(["pki", "init", "--dir"]).arg(home.join("pki")))?;
        let token = std::fs::read_to_string("/proc/sys/kernel/random/uuid")?.trim().to_owned();
        std::fs::write(home.join("tokens.csv"), format!("{token},test,1,system:masters\n"))?;
        let [clients, peers, port] = [free_port()?, free_port()?, free_port()?];
        let config = home.join("config.json");
        let server = format!("https://127.0.0.1:{port}");
        let document = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": server, "insecure-skip-tls-verify": true}}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        });
        std::fs::write(&config, document.to_string())?;
        let start = |name: &str, arguments: String| {
            let spec = ProcessSpec::new(name, programs.join(name), home.join(format!("{name}.log")));
            arguments.split_whitespace().fold(spec, ProcessSpec::argument).start()
        };
        let (home, config_path) = (home.display(), config.display());
        let etcd = start(
            "etcd",
            format!(
                "--data-dir {home}/etcd --unsafe-no-fsync --name test --initial-cluster test=http://127.0.0.1:{peers} \
                 --listen-client-urls http://127.0.0.1:{clients} --advertise-client-urls http://127.0.0.1:{clients} \
                 --listen-peer-urls http://127.0.0.1:{peers} --initial-advertise-peer-urls http://127.0.0.1:{peers}"
            ),
        )?;
        let server = start(
            "kube-apiserver",
            format!(
                "--etcd-servers http://127.0.0.1:{clients} --bind-address 127.0.0.1 --advertise-address 127.0.0.1 \
                 --secure-port {port} --cert-dir {home}/certificates --token-auth-file {home}/tokens.csv \
                 --authorization-mode AlwaysAllow --disable-admission-plugins ServiceAccount,TaintNodesByCondition \
                 --service-account-issuer https://test --service-account-key-file {home}/pki/ca.pem \
                 --service-account-signing-key-file {home}/pki/ca.key --service-cluster-ip-range 10.96.0.0/16"
            ),
        )?;
        let mut cluster =
            Self { programs: programs.to_owned(), config: config.clone(), processes: vec![etcd, server] };
        wait_slowly("the API server", || {
            if let Some(Err(error)) = cluster.processes.iter_mut().map(Process::must_run).find(Result::is_err)
            {
                return Seen::Hopeless(error.to_string());
            }
            match cluster.kubectl(&["get", "--raw", "/readyz"]) {
                Ok(_) => Seen::Done(()),
                Err(error) => Seen::Pending(error.to_string()),
            }
        })?;
        let common = format!("--kubeconfig {config_path} --leader-elect=false --secure-port 0");
        let controllers = format!("{common} --controllers {CONTROLLERS}");
        cluster.processes.push(start("kube-controller-manager", controllers)?);
        cluster.processes.push(start("kube-scheduler", common)?);
        cluster.machines()?;
        Ok(cluster)
    }

    fn machines(&self) -> Outcome<()> {
        let mut objects = vec![json!({
            "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
            "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            "volumeBindingMode": "WaitForFirstConsumer",
        })];
        for zone in ZONES {
            let labels = json!({"kubernetes.io/hostname": zone, "topology.kubernetes.io/zone": zone});
            objects.push(
                json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": zone, "labels": labels}}),
            );
            let here = json!([{"key": "kubernetes.io/hostname", "operator": "In", "values": [zone]}]);
            objects.extend((0..DISKS_PER_ZONE).map(|disk| {
                json!({
                    "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": format!("{zone}-{disk}")},
                    "spec": {
                        "capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "local",
                        "local": {"path": "/disk"},
                        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": here}]}},
                    },
                })
            }));
        }
        objects.extend(MONITORS.map(|(plural, kind)| {
            let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
            let version =
                json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}});
            json!({
                "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
                "metadata": {"name": format!("{plural}.monitoring.coreos.com")},
                "spec": {
                    "group": "monitoring.coreos.com", "scope": "Namespaced", "versions": [version],
                    "names": {"plural": plural, "kind": kind},
                },
            })
        }));
        self.apply("default", objects)?;
        for zone in ZONES {
            let room = json!({"cpu": "8", "memory": "32Gi", "pods": "20"});
            let ready = json!([{"type": "Ready", "status": "True"}]);
            let status = json!({"status": {"capacity": room, "allocatable": room, "conditions": ready}});
            self.patch_status("default", &["node", zone], &status)?;
        }
        Ok(())
    }

    pub(super) fn apply(&self, namespace: &str, objects: Vec<Value>) -> Outcome<()> {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        let file = self.config.with_file_name("objects.json");
        std::fs::write(&file, list.to_string())?;
        self.kubectl(&["apply", "--namespace", namespace, "--filename", &file.display().to_string()])?;
        Ok(())
    }

    fn patch_status(&self, namespace: &str, object: &[&str], status: &Value) -> Outcome<()> {
        let options = ["--namespace", namespace, "--subresource=status", "--patch", &status.to_string()];
        self.kubectl(&[&["patch"], object, &options].concat())?;
        Ok(())
    }

    /// What the kubelet would report of a running pod.
    pub(super) fn runs(&self, namespace: &str, pod: &str, at: Ipv4Addr, is_ready: bool) -> Outcome<()> {
        let ready = if is_ready { "True" } else { "False" };
        let status = json!({"status": {
            "phase": "Running", "podIP": at, "podIPs": [{"ip": at}],
            "conditions": [{"type": "Ready", "status": ready}],
        }});
        self.patch_status(namespace, &["pod", pod], &status)
    }

    /// Removes a pod whose processes have ended.
    pub(super) fn ended(&self, namespace: &str, pod: &str) -> Outcome<()> {
        self.kubectl(&["delete", "pod", pod, "--namespace", namespace, "--force", "--grace-period=0"])?;
        Ok(())
    }

    /// Asks for the end of a pod, as `kubectl drain` does.
    pub(super) fn evict(&self, namespace: &str, pod: &str) -> Outcome<()> {
        let file = self.config.with_file_name("eviction.json");
        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
        std::fs::write(&file, eviction.to_string())?;
        let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}/eviction");
        self.kubectl(&["create", "--raw", &path, "--filename", &file.display().to_string()])?;
        Ok(())
    }

    pub(super) fn kubectl(&self, arguments: &[&str]) -> Outcome<String> {
        let mut command = Command::new(self.programs.join("kubectl"));
        Ok(run_to_end(command.arg("--kubeconfig").arg(&self.config).args(arguments))?)
    }

    /// The objects of a kind in a namespace.
    pub(super) fn list(&self, namespace: &str, kind: &str) -> Outcome<Vec<Value>> {
        let listed = self.kubectl(&["get", kind, "--namespace", namespace, "--output", "json"])?;
        Ok(json::array(&serde_json::from_str(&listed)?, "/items")?.clone())
    }

    pub(super) fn helm(&self, arguments: &[&str]) -> Outcome<String> {
        helm(&self.programs, &[&["--kubeconfig", &self.config.display().to_string()], arguments].concat())
    }
}

/// Like [`wait_until`], for conditions that a new process must check.
pub(super) fn wait_slowly<T>(what: &str, mut condition: impl FnMut() -> Seen<T>) -> Outcome<T> {
    let slowly = || {
        let seen = condition();
        if matches!(seen, Seen::Pending(_)) {
            std::thread::sleep(PAUSE);
        }
        seen
    };
    Ok(wait_until(what, DEADLINE, slowly)?)
}

/// Runs Helm, without the settings of this user.
pub(super) fn helm(programs: &Path, arguments: &[&str]) -> Outcome<String> {
    let own = std::env::temp_dir().join("interlock-helm");
    let mut command = Command::new(programs.join("helm"));
    for variable in ["HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"] {
        command.env(variable, &own);
    }
    Ok(run_to_end(command.args(arguments))?)
}
