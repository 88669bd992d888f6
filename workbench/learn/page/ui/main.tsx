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
if (root === null) throw new Error('the page has no root element for the app')
const page = new PageStore()
page.set({ embed: new URLSearchParams(location.search).has('embed') })
followSystemTheme(page)
render(<App page={page} />, root)
listenForShortcuts(page)
// Redraw after a resize, because in lecture mode the size of the text and the figure depends on the window.
addEventListener('resize', () => page.set({}))
void syncPageWithUrl(page).finally(() => performance.mark('interactive'))

declare global {
  interface Window {
    /** Lets readers look at a run from the browser's console. */
    catenary: PageStore
  }
}
window.catenary = page
