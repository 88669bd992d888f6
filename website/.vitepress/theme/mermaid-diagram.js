import { useData } from 'vitepress'
import { h, onMounted, ref, watch } from 'vue'

let drawingCount = 0

/** Draws a diagram in the browser, in the reader's colour scheme. `encoded` is its URI-encoded source. */
export const MermaidDiagram = {
  props: ['encoded'],
  setup(props) {
    const { isDark } = useData()
    const svg = ref('')
    async function draw() {
      // This keeps Mermaid out of the bundle that renders the pages during the build.
      if (import.meta.env.SSR) return
      const { default: mermaid } = await import('mermaid')
      mermaid.initialize({ startOnLoad: false, theme: isDark.value ? 'dark' : 'neutral' })
      svg.value = (await mermaid.render(`diagram-${drawingCount++}`, decodeURIComponent(props.encoded))).svg
    }
    onMounted(() => watch(isDark, draw, { immediate: true }))
    return () => h('div', { class: 'diagram', innerHTML: svg.value })
  },
}
