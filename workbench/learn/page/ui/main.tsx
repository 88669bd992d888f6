/** The entry point of the teaching page. */
import { render } from 'preact'
import { App } from './app.tsx'
import { listenForShortcuts } from './run/keyboard.ts'
import { PageStore } from './run/page-store.ts'
import { followSystemTheme } from './run/theme.ts'
import { syncPageWithUrl } from './run/url-sync.ts'
import '../drawing/drawing.css'
import './style/base.css'
import './style/figure.css'
import './style/panels.css'
import './style/guide.css'

const root = document.getElementById('app')
if (root === null) throw new Error('index.html has no element with the id "app"')
const page = new PageStore()
page.set({ embed: new URLSearchParams(location.search).has('embed') })
followSystemTheme(page)
render(<App page={page} />, root)
listenForShortcuts(page)
// An empty change redraws the page. The layout of the figures and the text size depend on the window's size.
addEventListener('resize', () => page.set({}))
// The browser tests wait for this mark (test/workbench/learn/page/open-page.ts).
void syncPageWithUrl(page).finally(() => performance.mark('interactive'))

declare global {
  interface Window {
    /** The page's store, for the browser tests and for inspecting a run in the browser's console. */
    catenary: PageStore
  }
}
window.catenary = page
