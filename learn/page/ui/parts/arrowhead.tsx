/** The tip of arrows. A line names it by `marker-end="url(#id)"`. */
export const Arrowhead = ({ id, size = 9 }: { readonly id: string; readonly size?: number }) => (
  <defs>
    <marker
      id={id}
      viewBox="0 0 8 8"
      refX="7"
      refY="4"
      orient="auto"
      markerUnits="userSpaceOnUse"
      markerWidth={size}
      markerHeight={size}
    >
      <path d="M0 0L8 4L0 8Z" />
    </marker>
  </defs>
)
