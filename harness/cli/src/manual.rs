//! `squall manual`: prints the man page, generated from the `--help` text.

use clap::{Args, CommandFactory};
use clap_mangen::Man;

use super::console::Console;
use super::exit::Exit;

/// Print the man page
#[derive(Args, Debug)]
#[command(after_help = "Example:\n  squall manual | man -l -")]
pub(super) struct ManualCommand {}

impl ManualCommand {
    pub(super) fn execute(self) -> anyhow::Result<Exit> {
        let mut squall = super::Cli::command().disable_help_subcommand(true);
        squall.build();
        let (main, mut page) = (Man::new(squall.clone()), Vec::new());
        main.render_title(&mut page)?;
        main.render_name_section(&mut page)?;
        let mut page = String::from_utf8(page)? + &sections(&squall)?;
        for command in squall.get_subcommands() {
            let heading = command.get_name().to_uppercase();
            page += &format!(".SH \"SQUALL {heading}\"\n{}", sections(command)?.replace("\n.SH ", "\n.SS "));
        }
        Console::new(false, false).data(&page)?;
        Ok(Exit::Valid)
    }
}

/// Renders the man page sections for one command.
fn sections(command: &clap::Command) -> anyhow::Result<String> {
    let (man, mut text) = (Man::new(command.clone()), Vec::new());
    man.render_synopsis_section(&mut text)?;
    man.render_description_section(&mut text)?;
    man.render_options_section(&mut text)?;
    if command.get_after_help().is_some() {
        man.render_extra_section(&mut text)?;
    }
    Ok(String::from_utf8(text)?.replace(".SH EXTRA", ".SH NOTES"))
}
