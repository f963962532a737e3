"""The TUI's manual follows a recipe to the page that has it now."""

from plasmatui.ui.screens.docs import DocsScreen, ManualLocation


async def test_old_pointer_opens_the_new_page_and_its_links_keep_the_node(cockpit):
    async with cockpit() as ui:
        ui.app.push_screen(
            DocsScreen(ManualLocation("repair", "Find out why a node restarts", name_replacements={"node07": "web1"}))
        )
        await ui.settle(lambda: "restarts.md" in ui.text())
        await ui.press("tab", "enter")
        assert "plasmatui sensors web1" in ui.dialog.pane.unwrapped_text
