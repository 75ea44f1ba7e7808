//! The program of a service: `image`, `build`, `entrypoint` and `command`.

use super::Draft;
use crate::Level::{Changed, Impossible, Noted};
use crate::{Error, units};

pub(super) fn translate(draft: &mut Draft<'_>) -> Result<(), Error> {
    image(draft)?;
    let command = draft.node.get("command")?;
    let arguments = command.map(units::words).transpose()?.unwrap_or_default();
    if let Some(entrypoint) = draft.node.get("entrypoint")? {
        let words = [units::words(entrypoint)?, arguments].concat();
        // `[""]` is a common way to clear an image's entry point.
        let words: Vec<String> = words.into_iter().skip_while(String::is_empty).collect();
        if words.is_empty() {
            draft.say(Impossible, entrypoint, "leaves no program to run: state a `command`");
            return Ok(());
        }
        *draft.field("run.command") = words.into();
        command.into_iter().chain([entrypoint]).for_each(|it| draft.becomes(it, "run.command"));
    } else if let Some(command) = command {
        if arguments.is_empty() {
            let text = "the image's own arguments stay: state the `entrypoint` to run without any";
            draft.say(Changed, command, text);
        } else {
            *draft.field("container.arguments") = arguments.into();
            draft.becomes(command, "container.arguments");
        }
    }
    Ok(())
}

fn image(draft: &mut Draft<'_>) -> Result<(), Error> {
    let image = draft.node.get("image")?.filter(|image| !image.is_empty());
    let build = draft.node.get("build")?.inspect(|build| build.cover());
    let name = match (image, build) {
        (None, None) => return Err(draft.node.error("has neither `image` nor `build`")),
        (None, Some(build)) => {
            let text = "a cell builds no images: build and push this one, and name it in `image`";
            draft.say(Impossible, build, text);
            draft.service.job.as_str()
        }
        (Some(image), _) => {
            if let Some(build) = build {
                let text = "a cell builds no images: push `image` to where its machines pull from";
                draft.say(Noted, build, text);
            }
            draft.becomes(image, "container.image");
            image.text()?
        }
    };
    *draft.field("container.image") = name.into();
    Ok(())
}
