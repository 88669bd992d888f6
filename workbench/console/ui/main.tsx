/** The page of a running store: its keys, its cluster and its health. The course is a page of its own. */
import { render } from 'preact'
import { useState } from 'preact/hooks'
import '../../learn/page/drawing/drawing.css'
import '../../learn/page/ui/style/base.css'
import '../../learn/page/ui/style/figure.css'
import { Logo } from '../../learn/page/ui/parts/logo.tsx'
import { Tabs } from '../../learn/page/ui/parts/tabs.tsx'
import { HealthPage } from './health-page.tsx'
import { rememberSecret } from './keys/api.ts'
import { KeysView } from './keys/keys-view.tsx'
import './live.css'
import { useLiveStream } from './live-stream.ts'
import { LiveView } from './live-view.tsx'

const TABS = { keys: 'Keys', cluster: 'Cluster', health: 'Health' }
type Tab = keyof typeof TABS

function LivePage({ tab }: { readonly tab: Tab }) {
  // A browser has few connections to one server, so the cluster is followed only after it was asked for.
  const [hasSeenCluster, setHasSeenCluster] = useState(false)
  if (tab === 'cluster' && !hasSeenCluster) setHasSeenCluster(true)
  const cluster = useLiveStream(hasSeenCluster)
  return (
    <>
      <header class="top-bar">
        <Logo href="#keys" title="The keys of this store" />
        <Tabs label="pages" tabs={TABS} chosen={tab} onChoose={(next) => location.assign(`#${next}`)} />
        <span class="spring" />
        <a href="/course">Course</a>
      </header>
      <main class="page live">
        {tab === 'keys' && <KeysView />}
        {tab === 'cluster' && <LiveView state={cluster} />}
        {tab === 'health' && <HealthPage />}
      </main>
    </>
  )
}

/** Matches `#TAB&secret=SECRET`, with both parts optional. The lookahead keeps `secret` from being a tab. */
const TAB_AND_SECRET = /^#?(\w+(?![\w=]))?&?(?:secret=(\w+))?$/

/** Shows the tab that the address names. Any other address names a part of the course. */
function openAddress(): void {
  const match = TAB_AND_SECRET.exec(location.hash)
  const [, name = 'keys', secret] = match ?? []
  const tab = name === 'live' ? 'cluster' : name // `#live` is an alias
  if (match === null || !Object.hasOwn(TABS, tab))
    return location.replace(`/course${location.search}${location.hash}`)
  if (secret !== undefined) {
    rememberSecret(secret)
    history.replaceState(null, '', `#${tab}`)
  }
  const root = document.getElementById('app') ?? document.body
  if (secret !== undefined) render(null, root) // unmount, so that everything is read with the new secret
  render(<LivePage tab={tab as Tab} />, root)
}

const dark = matchMedia('(prefers-color-scheme: dark)')
function followSystemTheme(): void {
  document.documentElement.dataset['theme'] = dark.matches ? 'dark' : 'light'
}

dark.addEventListener('change', followSystemTheme)
addEventListener('hashchange', openAddress)
followSystemTheme()
openAddress()
