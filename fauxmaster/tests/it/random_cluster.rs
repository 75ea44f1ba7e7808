//! Seeded random Kubernetes clusters with every kind of rule that the model knows, as an API server would store them.

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

const HOST: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";
const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
const NODE_COUNT: u32 = 12;
const APP_COUNT: u32 = 16;

pub(crate) struct RandomCluster {
    pub objects: Vec<Value>,
    /// Unbound pods, more than fit.
    pub pods: Vec<Value>,
}

impl RandomCluster {
    pub(crate) fn new(seed: u64) -> Self {
        let mut draw = Draw(ChaCha8Rng::seed_from_u64(seed));
        let mut objects = Vec::from(
            ["a", "b"].map(|name| object("v1", "Namespace", json!({ "name": name }), json!({}))),
        );
        objects.extend((0..NODE_COUNT).map(|index| draw.node(index)));
        let apps: Vec<Value> = (0..APP_COUNT).map(|index| draw.app(index, &mut objects)).collect();
        let pods = (0..100).map(|index| {
            let mut pod = draw.of(&apps);
            pod["metadata"]["name"] = format!("pod-{index}").into();
            pod
        });
        Self { pods: pods.collect(), objects }
    }

    pub(crate) fn text(&self) -> String {
        json!([&self.objects[..], &self.pods[..]].concat()).to_string()
    }
}

fn object(api_version: &str, kind: &str, metadata: Value, spec: Value) -> Value {
    json!({ "apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec })
}

struct Draw(ChaCha8Rng);

impl Draw {
    fn of<T: Clone>(&mut self, all: &[T]) -> T {
        all.choose(&mut self.0).unwrap().clone()
    }

    fn one_in(&mut self, count: u32) -> bool {
        self.0.random_ratio(1, count)
    }

    fn name(&mut self, prefix: &str, count: u32) -> String {
        format!("{prefix}-{}", self.0.random_range(0..count))
    }

    fn node(&mut self, index: u32) -> Value {
        let name = format!("node-{index}");
        let mut node = object(
            "v1",
            "Node",
            json!({ "name": name, "labels": { HOST: name } }),
            json!({ "unschedulable": self.one_in(12) }),
        );
        if !self.one_in(10) {
            node["metadata"]["labels"][ZONE] = self.name("zone", 3).into();
        }
        if self.one_in(4) {
            node["spec"]["taints"] = json!([{ "key": "pool", "value": "x", "effect": self.of(&["NoSchedule", "PreferNoSchedule"]) }]);
        }
        node["status"]["allocatable"] = json!({
            "cpu": self.of(&["1900m", "4", "8"]), "memory": self.of(&["4Gi", "15000Mi"]),
            "pods": self.of(&["4", "110"]), "example.com/fpga": self.of(&["0", "2"]),
        });
        node["status"]["images"] =
            json!([{ "names": [self.name("image:v", 3)], "sizeBytes": 900_000_000 }]);
        node
    }

    fn container(&mut self, name: &str) -> Value {
        let mut container = json!({ "name": name, "image": self.name("image:v", 3) });
        for (resource, unit) in [("cpu", "m"), ("memory", "Mi")] {
            if !self.one_in(5) {
                container["resources"]["requests"][resource] =
                    format!("{}{unit}", self.0.random_range(50..2000)).into();
            }
        }
        if self.one_in(10) {
            container["resources"]["requests"]["example.com/fpga"] = "1".into();
        }
        if self.one_in(8) {
            container["ports"] =
                json!([{ "containerPort": 80, "hostPort": 80, "protocol": "TCP" }]);
        }
        container
    }

    fn in_zone(&mut self) -> Value {
        json!({ "matchExpressions": [{ "key": ZONE, "operator": self.of(&["In", "NotIn"]), "values": [self.name("zone", 3)] }] })
    }

    fn term(&mut self, own: &str) -> Value {
        let app = if self.one_in(2) { own.to_owned() } else { self.name("app", APP_COUNT) };
        json!({ "topologyKey": self.of(&[HOST, ZONE]), "labelSelector": { "matchLabels": { "app": app } } })
    }

    fn spec(&mut self, app: &str) -> Value {
        let mut spec = json!({ "containers": [self.container("main")], "priority": self.of(&[-10, -5, 0, 100]) });
        if self.one_in(3) {
            spec["initContainers"] = json!([self.container("first"), self.container("second")]);
            spec["initContainers"][self.of(&[0, 1])]["restartPolicy"] = "Always".into();
        } else if self.one_in(8) {
            spec["resources"]["requests"]["cpu"] = "2".into();
        }
        let rare = [
            ("preemptionPolicy", json!("Never")),
            ("overhead", json!({ "cpu": "120m" })),
            ("tolerations", json!([{ "operator": "Exists" }])),
        ];
        for (key, value) in rare.into_iter().filter(|_| self.one_in(8)) {
            spec[key] = value;
        }
        if self.one_in(5) {
            let by_name = json!({ "matchFields": [{ "key": "metadata.name", "operator": "In", "values": [self.name("node", NODE_COUNT)] }] });
            let choices =
                [json!([by_name]), json!([by_name, self.in_zone()]), json!([self.in_zone()])];
            spec["affinity"]["nodeAffinity"][REQUIRED]["nodeSelectorTerms"] = self.of(&choices);
        }
        if self.one_in(5) {
            spec["affinity"]["nodeAffinity"][PREFERRED] =
                json!([{ "weight": 20, "preference": self.in_zone() }]);
        }
        for kind in ["podAffinity", "podAntiAffinity"] {
            let mut term = self.term(app);
            term["namespaceSelector"] = self.of(&[json!({}), Value::Null]);
            match self.0.random_range(0..6) {
                0 => spec["affinity"][kind][REQUIRED] = json!([term]),
                1 => {
                    spec["affinity"][kind][PREFERRED] =
                        json!([{ "weight": self.of(&[5, 50]), "podAffinityTerm": term }])
                }
                _ => {}
            }
        }
        if self.one_in(3) {
            let mut spread = self.term(app);
            spread["maxSkew"] = self.of(&[1, 2]).into();
            spread["nodeTaintsPolicy"] = self.of(&["Honor", "Ignore"]).into();
            let (action, domains) = self.of(&[
                ("DoNotSchedule", None),
                ("DoNotSchedule", Some(4)),
                ("ScheduleAnyway", None),
            ]);
            spread["whenUnsatisfiable"] = action.into();
            spread["minDomains"] = domains.into();
            spec["topologySpreadConstraints"] = json!([spread]);
        }
        spec
    }

    /// Returns the pod of an application, and adds the objects that belong to it.
    fn app(&mut self, index: u32, objects: &mut Vec<Value>) -> Value {
        let name = format!("app-{index}");
        let metadata = json!({ "name": name, "namespace": self.of(&["a", "a", "b"]), "labels": { "app": name } });
        let mut pod = object("v1", "Pod", metadata.clone(), self.spec(&name));
        let selector = json!({ "matchLabels": { "app": name } });
        if !self.one_in(4) {
            let template = json!({ "metadata": metadata, "spec": pod["spec"] });
            objects.push(object(
                "apps/v1",
                "ReplicaSet",
                metadata.clone(),
                json!({ "replicas": 0, "selector": selector, "template": template }),
            ));
            pod["metadata"]["ownerReferences"] = json!([{ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": "", "controller": true }]);
        }
        if self.one_in(2) {
            let mut budget = object(
                "policy/v1",
                "PodDisruptionBudget",
                metadata.clone(),
                json!({ "selector": selector }),
            );
            budget["status"]["disruptionsAllowed"] = self.of(&[0, 1]).into();
            objects.push(budget);
        }
        if self.one_in(6) {
            let mut volume = object("v1", "PersistentVolume", json!({ "name": name }), json!({}));
            match self.one_in(2) {
                true => {
                    volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"] =
                        json!([self.in_zone()])
                }
                false => {
                    volume["metadata"]["labels"][ZONE] =
                        self.of(&["zone-0", "zone-1__zone-2"]).into()
                }
            }
            let mut claim =
                object("v1", "PersistentVolumeClaim", metadata, json!({ "volumeName": name }));
            claim["metadata"]["annotations"]["pv.kubernetes.io/bind-completed"] = "yes".into();
            objects.extend([volume, claim]);
            pod["spec"]["volumes"] =
                json!([{ "name": "data", "persistentVolumeClaim": { "claimName": name } }]);
        }
        pod
    }
}
