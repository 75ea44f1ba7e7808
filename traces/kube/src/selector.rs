//! Reads selectors and affinity terms, with the checks of the API server.

use cell::kube::{
    Labels, NODE_NAME_FIELD, NodeTerm, Operator, Requirement, Selector, is_label_key,
    is_label_value,
};
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use traces_model::error::quoted;

use super::fault::{Fault, each};
use super::unknown_values::UnknownValues;

/// Reads a label selector. Keys and values must be valid for labels, and the operators Gt and Lt
/// are refused.
pub(super) fn label_selector(selector: &LabelSelector) -> Result<Selector, Fault> {
    read_selector(selector, &UnknownValues::new(false))
}

/// Reads the `spec.selector` of a budget or a controller. Without the expressions that `values` leaves out, it selects more pods.
pub(super) fn spec_selector(
    selector: &LabelSelector,
    values: &UnknownValues,
) -> Result<Selector, Fault> {
    read_selector(selector, values).map_err(|fault| fault.within("spec.selector"))
}

fn read_selector(selector: &LabelSelector, unknown: &UnknownValues) -> Result<Selector, Fault> {
    let mut requirements = equal_to(selector.match_labels.iter().flatten());
    for (key, value) in selector.match_labels.iter().flatten() {
        check_label(key, [value]).map_err(|fault| fault.under(key).within("matchLabels"))?;
    }
    let expressions = selector.match_expressions.iter().flatten();
    requirements.extend(unknown.each_known("matchExpressions", expressions, |expression| {
        let operator = operator(&expression.operator)?;
        if matches!(operator, Operator::Gt | Operator::Lt) {
            return Err(unknown_operator(&expression.operator));
        }
        let values = expression.values.clone().unwrap_or_default();
        check_label(&expression.key, &values)?;
        requirement(&expression.key, operator, values)
    })?);
    Ok(Selector(requirements))
}

/// Returns the requirement `key = value` for each label.
pub(super) fn equal_to<'a>(
    labels: impl IntoIterator<Item = (&'a String, &'a String)>,
) -> Vec<Requirement> {
    labels.into_iter().map(|(key, value)| Requirement::is_in(key, [value.clone()])).collect()
}

/// Reads a term of a node affinity. Values that are not valid for labels are accepted: for
/// kube-scheduler such a term matches no node.
pub(super) fn node_term(term: &core::NodeSelectorTerm) -> Result<NodeTerm, Fault> {
    let read = |of: &core::NodeSelectorRequirement| {
        requirement(&of.key, operator(&of.operator)?, of.values.clone().unwrap_or_default())
    };
    let expressions = each("matchExpressions", term.match_expressions.iter().flatten(), read)?;
    let fields = each("matchFields", term.match_fields.iter().flatten(), |of| {
        let field = read(of)?;
        if field.key != NODE_NAME_FIELD {
            let problem = format!("{} is not `{NODE_NAME_FIELD}`", quoted(&field.key));
            return Err(Fault::of("key", problem));
        }
        if !matches!(field.operator, Operator::In | Operator::NotIn) || field.values.len() != 1 {
            return Err(Fault::new("a field is compared by In or NotIn with one value"));
        }
        Ok(field)
    })?;
    Ok(NodeTerm { expressions, fields })
}

/// Adds the requirements of `matchLabelKeys` or `mismatchLabelKeys` to a selector, as the API
/// server does: one for each of these labels that the pod has. An absent selector stays absent.
pub(super) fn merge_label_keys(
    selector: &mut Option<Selector>,
    labels: &Labels,
    keys: &[String],
    operator: Operator,
) {
    let Some(Selector(requirements)) = selector else { return };
    for key in keys {
        if let Some(value) = labels.get(key) {
            let values = vec![value.clone()];
            let requirement = Requirement { key: key.clone(), operator, values };
            // A live pod already has the requirement from the API server.
            if !requirements.contains(&requirement) {
                requirements.push(requirement);
            }
        }
    }
}

fn operator(name: &str) -> Result<Operator, Fault> {
    Operator::by_name(name).ok_or_else(|| unknown_operator(name))
}

fn unknown_operator(name: &str) -> Fault {
    Fault::of("operator", format_args!("{} is not a valid operator here", quoted(name)))
}

fn requirement(key: &str, operator: Operator, values: Vec<String>) -> Result<Requirement, Fault> {
    let problem = match operator {
        Operator::In | Operator::NotIn => values.is_empty().then_some("In and NotIn need values"),
        Operator::Exists | Operator::DoesNotExist => {
            (!values.is_empty()).then_some("Exists and DoesNotExist take no value")
        }
        Operator::Gt | Operator::Lt => {
            (values.len() != 1).then_some("Gt and Lt take one value, an integer")
        }
    };
    match problem {
        Some(problem) => Err(Fault::of("values", problem)),
        None => Ok(Requirement { key: key.to_owned(), operator, values }),
    }
}

fn check_label<'a>(key: &str, values: impl IntoIterator<Item = &'a String>) -> Result<(), Fault> {
    if !is_label_key(key) {
        return Err(Fault::new(format_args!("{} is not a label's key", quoted(key))));
    }
    match values.into_iter().find(|value| !is_label_value(value)) {
        Some(value) => Err(Fault::new(format_args!("{} is not a label's value", quoted(value)))),
        None => Ok(()),
    }
}
